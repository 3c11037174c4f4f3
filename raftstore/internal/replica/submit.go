package replica

import (
	"context"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

// Write submits ops to this node's batcher and waits for their results. It first waits for any reservation or lease
// that another node holds on the same records.
func (r *Replica) Write(ctx context.Context, ops []entry.Op) ([]entry.Result, error) {
	delay := r.Turns.Delay(ops)
	defer delay.Done()
	if err := delay.Wait(ctx); err != nil {
		return nil, err
	}
	if over := r.Turns.BlockingTurn(r.ID, ops); over != nil {
		select {
		case <-over:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	res, ok := r.results.Get().(*writeResult)
	if !ok {
		res = newWriteResult()
	}
	p := r.Batcher.Submit(ops, res.deliver)
	select {
	case err := <-res.done:
		list := res.list
		r.results.Put(res)
		r.Turns.Release(r.ID, ops)
		return list, err
	case <-ctx.Done():
		if p != nil && r.Batcher.Withdraw(p) {
			r.results.Put(res)
		}
		// A write that could not be removed from the queue will still store its result in res. In that case res must
		// not go back to the pool.
		return nil, ctx.Err()
	}
}

// A writeResult passes the outcome of a write from the batcher to the waiting goroutine.
type writeResult struct {
	list    []entry.Result
	done    chan error
	deliver batch.Waiter
}

func newWriteResult() *writeResult {
	r := &writeResult{done: make(chan error, 1)}
	r.deliver = func(list []entry.Result, err error) {
		r.list = list
		r.done <- err
	}
	return r
}
