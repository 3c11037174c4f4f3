package loadtest

import (
	"context"
	"io"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/internal/loadgen"
	"github.com/distcache/distcache/wire/store"
)

// A storeWorker is a benchmark worker that sends requests to a Store, one at a time.
type storeWorker struct {
	*stream
	store  store.Store
	period time.Duration // period is the time between requests. Zero means no rate limit.
	due    time.Duration // due is when the next request should be sent, relative to the start of the run.
}

// startStoreWorkers starts b.Workers worker goroutines and adds them to wg. Each worker gets its store by calling open,
// and sends its requests to that store.
func (b *Bench) startStoreWorkers(ctx context.Context, wg *sync.WaitGroup,
	open func(worker int) (store.Store, error)) error {
	var workers []*storeWorker
	for i := range b.Workers {
		store, err := open(i)
		if err != nil {
			for _, w := range workers {
				closeStore(w.store)
			}
			return err
		}
		w := &storeWorker{stream: newStream(b, i), store: store}
		if b.Rate > 0 {
			w.period = time.Duration(float64(b.Workers) / b.Rate * float64(time.Second))
			w.due = w.period * time.Duration(i) / time.Duration(b.Workers)
		}
		workers = append(workers, w)
	}
	for _, w := range workers {
		wg.Go(func() { w.run(ctx) })
	}
	return nil
}

func closeStore(s store.Store) {
	if c, ok := s.(io.Closer); ok {
		_ = c.Close()
	}
}

// run sends requests until ctx is done. It then waits for the request in flight to finish, so that the servers are idle
// when the next benchmark starts.
func (w *storeWorker) run(ctx context.Context) {
	defer closeStore(w.store)
	var retry loadgen.Backoff
	for {
		if w.period > 0 {
			wait.For(ctx, w.due-w.b.elapsed())
		}
		if ctx.Err() != nil {
			return
		}
		w.pick()
		if w.period > 0 {
			w.sent = w.due
			w.due += w.period
		}
		err := w.execute()
		at := w.b.elapsed()
		switch {
		case ctx.Err() != nil || at >= w.b.Duration:
			return
		case w.recordResult(at, err):
			retry = 0
		default:
			retry.Sleep(ctx)
		}
	}
}

// execute sends the request that the worker has most recently chosen, and checks the response.
func (w *storeWorker) execute() error {
	ctx, cancel := context.WithTimeout(context.Background(), w.b.RequestTimeout)
	defer cancel()
	r := store.Do(ctx, w.store, w.request())
	return w.check(&r)
}
