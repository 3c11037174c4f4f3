package loadtest

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

func newMemory(t *testing.T) *store.Memory {
	m := store.NewMemory(0)
	t.Cleanup(func() { _ = m.Close() })
	return m
}

// serve runs a server for store until the test ends or stop is called. The last argument is the listen address as
// HOST:PORT, or "" for a free port.
func serve(t *testing.T, store Store, at string) (address wire.Address, stop func()) {
	t.Helper()
	if at == "" {
		free, err := procs.FreeAddresses(1) // the port stays reserved while the server is stopped
		testutil.OK(t, err)
		at = free[0]
	}
	s, err := server.New(server.Config{Store: store})
	testutil.OK(t, err)
	l := testutil.Listen(t, "tcp", at)
	testutil.Serve(t, l, s)
	return testutil.At(t, l), func() { _ = s.Close() }
}

// runBenchUntil runs a benchmark until enough returns true for its intermediate result, and returns the final result.
// It ignores cfg.Duration.
func runBenchUntil(t *testing.T, cfg BenchConfig, enough func(*Result) bool) *Result {
	t.Helper()
	cfg.Duration = time.Hour
	if cfg.RequestTimeout == 0 {
		cfg.RequestTimeout = testutil.Timeout
	}
	b, err := NewBench(t.Context(), cfg)
	testutil.OK(t, err)
	b.resetRecorders()
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	var watch sync.WaitGroup
	defer watch.Wait()
	watch.Go(func() {
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			<-tick.C
			var r Result
			if r.fill(b.recorders, time.Second); enough(&r) {
				cancel()
			}
		}
	})
	r, err := b.measure(ctx)
	testutil.OK(t, err)
	return r
}

// allOpsSucceeded reports whether r has successful responses for all four session operations.
func allOpsSucceeded(r *Result) bool {
	return len(r.Ops) == 4 && !slices.ContainsFunc(r.Ops, func(o OpResult) bool { return o.Good == 0 })
}

// A badStore wraps a correct Store and injects the faults that its boolean fields select. Most faults are intermittent:
// they affect every nth eligible request, where n is the field every.
type badStore struct {
	Store
	every int64
	count atomic.Int64

	lose      bool // lose makes ADD return OK without storing the session.
	resurrect bool // resurrect makes REMOVE return OK without removing the session.
	alter     bool // alter makes GET change the last byte of the data.
	cut       bool // cut makes GET drop the last byte of the data.
	duplicate bool // duplicate makes an ADD of an existing session return OK.
	replace   bool // replace makes an ADD overwrite an existing session but return MATCHING_SESSION.
	deny      bool // deny makes an ADD store a new session but return MATCHING_SESSION.
	forget    bool // forget makes GET report an existing session as absent.
	absent    bool // absent makes HAVE report an absent session as present.
	early     bool // early halves every session timeout.
	immortal  bool // immortal adds an hour to every session timeout.
	fail      bool // fail makes ADD and REMOVE return DISCONNECTED. Half of the failed requests are still executed.
}

func (b *badStore) shouldFail() bool { return b.count.Add(1)%b.every == 0 }

func (b *badStore) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	switch {
	case b.early:
		timeout /= 2
	case b.immortal:
		timeout += time.Hour
	}
	there := b.Store.Have(ctx, id) == nil
	switch {
	case b.fail && b.shouldFail():
		if b.count.Load()/b.every%2 == 0 {
			_ = b.Store.Add(ctx, id, data, timeout)
		}
		return wire.Disconnected
	case b.lose && !there && b.shouldFail(), b.duplicate && there && b.shouldFail():
		return nil
	case b.replace && there && b.shouldFail():
		_ = b.Store.Remove(ctx, id)
		_ = b.Store.Add(ctx, id, data, timeout)
		return wire.MatchingSession
	case b.deny && !there && b.shouldFail():
		_ = b.Store.Add(ctx, id, data, timeout)
		return wire.MatchingSession
	}
	return b.Store.Add(ctx, id, data, timeout)
}

func (b *badStore) Get(ctx context.Context, id []byte) ([]byte, error) {
	data, err := b.Store.Get(ctx, id)
	switch {
	case err != nil:
	case b.alter && b.shouldFail():
		data = append([]byte(nil), data...)
		data[len(data)-1]++
	case b.cut && b.shouldFail():
		data = data[:len(data)-1]
	case b.forget && b.shouldFail():
		return nil, wire.NotOK
	}
	return data, err
}

func (b *badStore) Remove(ctx context.Context, id []byte) error {
	switch {
	case b.resurrect && b.Store.Have(ctx, id) == nil && b.shouldFail():
		return nil
	case b.fail && b.shouldFail():
		if b.count.Load()/b.every%2 == 0 {
			_ = b.Store.Remove(ctx, id)
		}
		return wire.Disconnected
	}
	return b.Store.Remove(ctx, id)
}

func (b *badStore) Have(ctx context.Context, id []byte) error {
	err := b.Store.Have(ctx, id)
	if err != nil && b.absent && b.shouldFail() {
		return nil
	}
	return err
}
