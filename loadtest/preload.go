package loadtest

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// preloaders is how many concurrent requests per server write the test data before a benchmark. With BenchConfig.Open,
// it is the total for all servers.
const preloaders = 64

// Session returns the ID and data of preloaded session number n. Numbers start at 0.
func (b *Bench) Session(n int) (id, data []byte) {
	return b.corpus.ID(nil, uint64(n)), b.corpus.Data(uint64(n))
}

// preload stores the sessions and records that the benchmark's operations need.
func (b *Bench) preload(ctx context.Context) error {
	if b.Say != nil {
		what := "sessions"
		if !b.Mix.reads() {
			what = "records"
		}
		b.Say(fmt.Sprintf("preloading %d %s", b.Sessions, what))
	}
	timeout := b.PreloadTimeout
	if timeout == 0 {
		timeout = min(b.Duration+10*time.Minute, wire.MaxTimeout)
	}
	return b.forEachPreloaded(ctx, 0, "cannot preload", func(s store.Store, n int) (err error) {
		r := store.Request{Op: store.Add, Timeout: timeout}
		r.ID, r.Data = b.Session(n)
		add := func() error { return store.Do(ctx, s, &r).Err }
		if b.Mix.reads() {
			err = retryOnce(wire.MatchingSession, add)
		}
		if r.Op = store.Put; err == nil && b.Mix.state() {
			err = retryOnce(wire.OK, add)
		}
		return err
	})
}

// Keep reduces the number of preloaded sessions to the given count, by removing the highest-numbered ones from the
// servers.
func (b *Bench) Keep(ctx context.Context, few int) error {
	err := b.forEachPreloaded(ctx, few, "cannot remove", func(s store.Store, n int) error {
		id, _ := b.Session(n)
		return retryOnce(wire.NotOK, func() error { return s.Remove(ctx, id) })
	})
	b.Sessions = few
	return err
}

// forEachPreloaded calls the callback concurrently for each preloaded session, from the given session number up to
// b.Sessions-1. It stops at the first error, and prefixes that error with the string argument.
func (b *Bench) forEachPreloaded(ctx context.Context, from int, what string,
	do func(s store.Store, n int) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	var next atomic.Int64
	next.Store(int64(from))
	var wg sync.WaitGroup
	defer wg.Wait()
	work := func(s preloadStore) {
		for n := int(next.Add(1)) - 1; n < b.Sessions && ctx.Err() == nil; n = int(next.Add(1)) - 1 {
			if err := do(s.Store, n); err != nil {
				stop(fmt.Errorf("%s session %d of %d%s: %w", what, n+1, b.Sessions, s.at, err))
			}
		}
	}
	stores, err := b.preloadStores()
	for _, s := range stores {
		defer closeStore(s.Store)
	}
	if err != nil {
		return err
	}
	for i := range preloaders * max(1, len(b.up)) {
		wg.Go(func() { work(stores[i%len(stores)]) })
	}
	wg.Wait()
	return context.Cause(ctx)
}

// A preloadStore is a Store through which test data is written before a benchmark. It also holds the server's address,
// for error messages.
type preloadStore struct {
	store.Store
	at string
}

// preloadStores returns the stores used for preloading: the stores from b.Open if it is set, and otherwise one client
// per reachable address.
func (b *Bench) preloadStores() (stores []preloadStore, err error) {
	if b.Open != nil {
		for i := range preloaders {
			s, err := b.Open(i)
			if err != nil {
				return stores, err
			}
			stores = append(stores, preloadStore{s, ""})
		}
		return stores, nil
	}
	for _, a := range b.up {
		c, err := loadgen.NewClient(a, b.RequestTimeout)
		if err != nil {
			return stores, err
		}
		stores = append(stores, preloadStore{c, " at " + a.String()})
	}
	return stores, nil
}

// retryOnce calls ask, and calls it again if the outcome of the first request is unknown. The first request may have
// been executed after all, and the retry then fails with a known status, such as "not found" for a removal. The
// parameter done is that status, which retryOnce treats as success.
func retryOnce(done wire.Status, ask func() error) error {
	err := ask()
	if errors.Is(err, wire.Disconnected) || errors.Is(err, client.ErrLost) || errors.Is(err, client.ErrTimeout) {
		if err = ask(); errors.Is(err, done) {
			return nil
		}
	}
	return err
}
