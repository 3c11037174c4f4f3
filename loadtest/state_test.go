package loadtest

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// stateConfig configures RunBarrage to test records (Redis and memcached keys) in m. Each STORE sleeps for 10 ms, so
// that the fake clock advances. The callback intercepts every request: it calls do to execute the request, and may
// alter the request or the result.
func stateConfig(m *store.Memory, change func(r *store.Request, do func() store.Result) store.Result) BarrageConfig {
	cfg := barrageConfig(store.Func(func(ctx context.Context, r *store.Request) store.Result {
		if r.Op == store.Put {
			time.Sleep(10 * time.Millisecond)
		}
		return change(r, func() store.Result { return store.Do(ctx, m, r) })
	}))
	cfg.State = true
	return cfg
}

func passThrough(_ *store.Request, do func() store.Result) store.Result { return do() }

func TestStateBarrage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		r, err := RunBarrage(t.Context(), stateConfig(m, passThrough))
		testutil.OK(t, err)
		for _, op := range []store.Op{store.Load, store.Put, store.Erase} {
			if r.Yes[op] == 0 || r.No[op] == 0 {
				t.Errorf("%s had %d positive and %d negative responses, want both",
					codec.OpAt(int(op)), r.Yes[op], r.No[op])
			}
		}
		if m.Len() > 0 {
			t.Errorf("%d records are left, want 0", m.Len())
		}
	})
}

func TestStateBarrageFindsWrongStores(t *testing.T) {
	type do = func() store.Result
	onPut := func(change func(r *store.Request)) func(*store.Request, do) store.Result {
		return func(r *store.Request, do do) store.Result {
			if r.Op == store.Put {
				was := *r
				defer func() { *r = was }()
				change(r)
			}
			return do()
		}
	}
	onLoad := func(change func(*store.Result)) func(*store.Request, do) store.Result {
		return func(r *store.Request, do do) store.Result {
			result := do()
			if r.Op == store.Load && result.Err == nil {
				change(&result)
			}
			return result
		}
	}
	for name, wrong := range map[string]func(*store.Request, do) store.Result{
		"no conditions": onPut(func(r *store.Request) { r.If = wire.Condition{} }),
		"no versions":   onPut(func(r *store.Request) { r.If.If = min(r.If.If, wire.IfPresent) }),
		"other flags":   onPut(func(r *store.Request) { r.Flags++ }),
		"no expiry":     onPut(func(r *store.Request) { r.Timeout = 0 }),
		"new expiry":    onPut(func(r *store.Request) { r.KeepExpiry, r.Timeout = false, r.Timeout+time.Minute }),
		"some expiry":   onPut(func(r *store.Request) { r.Timeout = max(r.Timeout, time.Second) }),
		"half expiry":   onPut(func(r *store.Request) { r.Timeout /= 2 }),
		"other data":    onLoad(func(r *store.Result) { r.Data = make([]byte, len(r.Data)+1) }),
		"old version":   onLoad(func(r *store.Result) { r.Version-- }),
		"time left":     onLoad(func(r *store.Result) { r.Timeout += 3 * time.Second }),
		"same version": func(r *store.Request, do do) store.Result {
			result := do()
			result.Version = min(result.Version, 1000)
			return result
		},
		"keeps": func(r *store.Request, do do) store.Result {
			if r.Op == store.Erase && r.If.If == wire.IfVersion {
				return store.Result{}
			}
			return do()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := store.NewMemory(0)
				defer m.Close()
				_, err := RunBarrage(t.Context(), stateConfig(m, wrong))
				var found *WrongAnswer
				if !errors.As(err, &found) || !strings.Contains(err.Error(), " of record ") {
					t.Fatalf("the fault was not detected: %v", err)
				}
				t.Log(err)
			})
		})
	}
}

func TestStateBarrageOverTheWire(t *testing.T) {
	for name, open := range openers {
		testutil.RunBubble(t, name, func(t *testing.T) {
			m := storetest.NewMemory(t)
			address, _ := storetest.Serve(t, m, "")
			cfg := barrageConfig(nil)
			cfg.State, cfg.Open, cfg.Ops, cfg.Workers = true, open([]wire.Address{address}), 1000, 2
			cfg.DataMax, cfg.Sessions = 2*wire.MaxPayload, 20
			if r, err := RunBarrage(t.Context(), cfg); err != nil || r.Ops != 1000 || m.Len() > 0 {
				t.Errorf("after %d operations, with %d records left: %v", r.Ops, m.Len(), err)
			}
		})
	}
}
