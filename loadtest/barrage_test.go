package loadtest

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A slowStore sleeps for 10 ms in each Add, so that the fake clock of a synctest test advances.
type slowStore struct{ store.Store }

func (s slowStore) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	time.Sleep(10 * time.Millisecond)
	return s.Store.Add(ctx, id, data, timeout)
}

func barrageConfig(s store.Store) BarrageConfig {
	return BarrageConfig{
		Open:     func(int) (store.Store, error) { return s, nil },
		Sessions: 500, Ops: 20000, DataMin: 1, DataMax: 300,
		Timeout: 30 * time.Second, TimeoutVar: 20 * time.Second,
	}
}

// TestBarrageOnCorrectStore checks that RunBarrage finds no error in a correct store. The test also covers expiry:
// sessions live for 10 to 50 seconds of fake time, and every Add advances the fake clock.
func TestBarrageOnCorrectStore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		cfg := barrageConfig(slowStore{m})
		cfg.Workers = 3
		var out bytes.Buffer
		cfg.Progress, cfg.Out = 5000, &out
		r, err := RunBarrage(t.Context(), cfg)
		testutil.OK(t, err)
		if r.Ops != cfg.Ops {
			t.Errorf("%d operations, want %d", r.Ops, cfg.Ops)
		}
		for op := range wire.Op(codec.UserOps) {
			if r.Yes[op] == 0 || r.No[op] == 0 {
				t.Errorf("%s had %d positive and %d negative responses, want both", op, r.Yes[op], r.No[op])
			}
		}
		if lines := strings.Count(out.String(), " operations, "); lines != 4 {
			t.Errorf("%d lines of progress, want 4: %s", lines, &out)
		}
	})
}

func TestBarrageFindsWrongStores(t *testing.T) {
	for name, bad := range map[string]*storetest.Faulty{
		"lose": {Lose: true}, "resurrect": {Resurrect: true}, "alter": {Alter: true}, "cut": {Cut: true},
		"duplicate": {Duplicate: true}, "replace": {Replace: true}, "deny": {Deny: true}, "forget": {Forget: true},
		"absent": {Absent: true}, "early": {Early: true}, "immortal": {Immortal: true}, "fail": {Fail: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := store.NewMemory(0)
				defer m.Close()
				bad.Store, bad.Every = m, 50
				r, err := RunBarrage(t.Context(), barrageConfig(slowStore{bad}))
				var wrong *WrongAnswer
				if !errors.As(err, &wrong) {
					t.Fatalf("the fault was not detected in %d operations: %v", r.Ops, err)
				}
				if wrong.Number == 0 || wrong.ID == "" || wrong.Expected == "" || wrong.Got == "" ||
					wrong.Number != r.Ops+1 {
					t.Errorf("incomplete WrongAnswer after %d operations: %+v", r.Ops, wrong)
				}
				t.Log(err)
			})
		})
	}
}

// A minTimeoutStore raises every session timeout to a configured minimum.
type minTimeoutStore struct {
	store.Store
	to time.Duration
}

func (r minTimeoutStore) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	return r.Store.Add(ctx, id, data, max(timeout, r.to))
}

// TestBarrageKnowsOfRaisedTimeouts checks that RunBarrage passes only if BarrageConfig.MinTimeout matches the minimum
// timeout that the store enforces.
func TestBarrageKnowsOfRaisedTimeouts(t *testing.T) {
	for _, tt := range []struct{ does, told time.Duration }{{40, 40}, {40, 0}, {0, 40}} {
		synctest.Test(t, func(t *testing.T) {
			m := store.NewMemory(0)
			defer m.Close()
			cfg := barrageConfig(slowStore{minTimeoutStore{m, tt.does * time.Second}})
			cfg.MinTimeout = tt.told * time.Second
			_, err := RunBarrage(t.Context(), cfg)
			var wrong *WrongAnswer
			if errors.As(err, &wrong); (wrong == nil) != (tt.does == tt.told) || wrong == nil && err != nil {
				t.Errorf("store minimum %ds, MinTimeout %ds: unexpected result: %v", tt.does, tt.told, err)
			}
			if wrong != nil && wrong.Outlived != (tt.does > tt.told) {
				t.Errorf("store minimum %ds, MinTimeout %ds: Outlived = %v", tt.does, tt.told, wrong.Outlived)
			}
		})
	}
}

// TestReportKeepsSecrets checks that the error for a wrong response contains neither the session's data nor its full
// ID.
func TestReportKeepsSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := store.NewMemory(0)
		defer m.Close()
		seen := &recordingStore{Faulty: storetest.Faulty{Store: m, Every: 10, Alter: true}}
		cfg := barrageConfig(seen)
		cfg.DataMin = 100 // long enough not to appear in the error by chance
		_, err := RunBarrage(t.Context(), cfg)
		if err == nil {
			t.Fatal("the altered data was not detected")
		}
		report := err.Error()
		for _, secret := range [][]byte{seen.data, seen.id} {
			if strings.Contains(report, string(secret)) || strings.Contains(report, hex.EncodeToString(secret)) {
				t.Error("the error contains the session's ID or data")
			}
		}
	})
}

type recordingStore struct {
	storetest.Faulty
	id, data []byte
}

func (w *recordingStore) Get(ctx context.Context, id []byte) ([]byte, error) {
	data, err := w.Faulty.Get(ctx, id)
	if err == nil {
		w.id, w.data = id, data
	}
	return data, err
}

// openers lists the functions that open stores for a list of addresses, by name.
var openers = map[string]func([]wire.Address) func(int) (store.Store, error){"Servers": Servers, "EachTime": EachTime}

func TestBarrageOverTheWire(t *testing.T) {
	for name, open := range openers {
		testutil.RunBubble(t, name, func(t *testing.T) {
			address, _ := storetest.Serve(t, storetest.NewMemory(t), "")
			cfg := barrageConfig(nil)
			cfg.Open, cfg.Ops, cfg.Workers, cfg.DataMax = open([]wire.Address{address}), 1000, 2, codec.MaxAddData
			if r, err := RunBarrage(t.Context(), cfg); err != nil || r.Ops != 1000 {
				t.Errorf("got %d operations and error %v, want 1000 and no error", r.Ops, err)
			}
		})
	}
}

func TestBarrageWithoutServer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		nobody := []wire.Address{testutil.Address(t, "IP:127.0.0.1:1")}
		for name, open := range openers {
			cfg := barrageConfig(nil)
			cfg.Open = open(nobody)
			_, err := RunBarrage(t.Context(), cfg)
			if err == nil || !strings.HasPrefix(err.Error(), "cannot connect to IP:127.0.0.1:1: ") {
				t.Errorf("%s: got %v, want a connection error", name, err)
			}
		}
	})
}

// TestBarrageLosesServer checks that a server that stops is reported as not responding, rather than as responding
// incorrectly.
func TestBarrageLosesServer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := &stoppingStore{Store: storetest.NewMemory(t)}
		address, stop := storetest.Serve(t, store, "")
		store.stop = stop
		cfg := barrageConfig(nil)
		cfg.Open = EachTime([]wire.Address{address})
		_, err := RunBarrage(t.Context(), cfg)
		var wrong *WrongAnswer
		if !errors.As(err, &wrong) || !strings.HasPrefix(err.Error(), "no response to operation ") {
			t.Errorf("RunBarrage returned the wrong error: %v", err)
		}
	})
}

// A stoppingStore is a test store that stops its own server when it receives the 20th Have request.
type stoppingStore struct {
	store.Store
	n    atomic.Int64
	stop func()
}

func (l *stoppingStore) Have(ctx context.Context, id []byte) error {
	if l.n.Add(1) == 20 {
		go l.stop()
	}
	return l.Store.Have(ctx, id)
}

func TestBarrageEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := RunBarrage(ctx, barrageConfig(storetest.NewMemory(t))); !errors.Is(err, context.Canceled) {
		t.Errorf("RunBarrage returned the wrong error: %v", err)
	}
}

func TestBarrageConfig(t *testing.T) {
	for name, change := range map[string]func(*BarrageConfig){
		"no sessions":  func(c *BarrageConfig) { c.Sessions = 0 },
		"no data":      func(c *BarrageConfig) { c.DataMin = 0 },
		"sizes":        func(c *BarrageConfig) { c.DataMin, c.DataMax = 10, 9 },
		"too large":    func(c *BarrageConfig) { c.DataMax = codec.MaxAddData + 1 },
		"long timeout": func(c *BarrageConfig) { c.Timeout = wire.MaxTimeout },
		"negative":     func(c *BarrageConfig) { c.TimeoutVar = -1 },
	} {
		cfg := barrageConfig(storetest.NewMemory(t))
		change(&cfg)
		if _, err := RunBarrage(t.Context(), cfg); err == nil {
			t.Errorf("%s: got no error, want one", name)
		}
	}
}
