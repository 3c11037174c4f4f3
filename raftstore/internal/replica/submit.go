package replica

import (
	"context"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

// Write hands operations to this node's batcher and waits for their results.
func (n *Replica) Write(ctx context.Context, ops []entry.Op) ([]entry.Result, error) {
	delay := n.Turns.Delay(ops)
	defer delay.Done()
	if err := delay.Wait(ctx); err != nil {
		return nil, err
	}
	if over := n.Turns.Others(n.ID, ops); over != nil {
		select {
		case <-over:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	r, ok := n.results.Get().(*result)
	if !ok {
		r = newResult()
	}
	p := n.Batcher.Submit(ops, r.hear)
	select {
	case err := <-r.done:
		list := r.list
		n.results.Put(r)
		n.Turns.Wrote(n.ID, ops)
		return list, err
	case <-ctx.Done():
		if p != nil && n.Batcher.Withdraw(p) {
			n.results.Put(r)
		}
		return nil, ctx.Err() // otherwise r stays with the batcher
	}
}

// A result is what a goroutine waits for.
type result struct {
	list []entry.Result
	done chan error
	hear batch.Waiter
}

func newResult() *result {
	r := &result{done: make(chan error, 1)}
	r.hear = func(list []entry.Result, err error) {
		r.list = list
		r.done <- err
	}
	return r
}
