package proxy_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/routing/resend"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestCanceledWriteIsNotSent(t *testing.T) { testutil.Bubble(t, testCanceledWriteIsNotSent) }

func testCanceledWriteIsNotSent(t *testing.T) {
	memory := store.NewMemory(0)
	defer memory.Close()
	p, err := proxy.New(proxy.Config{Servers: []proxy.Server{{Dial: listen(t, memory)}}})
	testutil.OK(t, err)
	defer p.Close()
	p.Settle(t.Context())
	old, added := []byte("old"), []byte("new")
	put := func(ctx context.Context, key []byte) error {
		_, err := p.Put(ctx, key, wire.Record{}, wire.Condition{})
		return err
	}
	testutil.OK(t, put(t.Context(), old))
	testutil.OK(t, p.Add(t.Context(), old, old, time.Hour))
	canceled, cancel := context.WithCancel(t.Context())
	cancel()

	for name, write := range map[string]func(context.Context) error{
		"Add":    func(ctx context.Context) error { return p.Add(ctx, added, added, time.Hour) },
		"Remove": func(ctx context.Context) error { return p.Remove(ctx, old) },
		"Put":    func(ctx context.Context) error { return put(ctx, added) },
		"Erase":  func(ctx context.Context) error { return p.Erase(ctx, old, wire.Condition{}) },
		"Clear":  p.Clear,
		"Commit": func(ctx context.Context) error {
			_, err := p.Commit(ctx, []wire.Part{{Do: wire.DoStore, Key: []byte("committed")}})
			return err
		},
	} {
		before, outcome := memory.Len(), new(resend.Write)
		err := write(resend.With(canceled, outcome))
		synctest.Wait()
		if err != wire.Disconnected || !outcome.Unsent() || memory.Len() != before {
			t.Errorf("%s: got %v, unsent: %v, and %d items instead of %d", name, err, outcome.Unsent(), memory.Len(),
				before)
		}
	}

	// A write that waits through an outage outlives its context.
	testutil.OK(t, put(resend.With(canceled, &resend.Write{While: func() bool { return true }}), added))
}
