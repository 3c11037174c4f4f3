package serve

import (
	"context"

	"github.com/distcache/distcache/internal/base/fair"
)

// A Batched is a [Request] that can be carried out in a batch: together with others that have arrived with it, have
// other keys, and have the same Call.Batch.
type Batched interface {
	Request
	// DoBatch is Do for two requests or more, of which this is the first. It is called by a worker. It returns the
	// requests that it has left out: each of them is carried out by itself then. ctx may end when the last of all is
	// finished.
	DoBatch(ctx context.Context, all []Request) (left []Request)
}

const (
	// BatchKinds is the greatest Call.Batch.
	BatchKinds = 3
	// batchCost is what a request counts beside the bytes that it keeps. A store adds less to a request, so that a
	// batch of at most fair.Large is small wherever small and large ones wait apart.
	batchCost = 160
)

// A batch has requests that one worker carries out. Until release, it belongs to the goroutine that reads.
type batch struct {
	requests []Request
	bytes    int
}

// hold puts a request into the batch of its kind.
func (c *Conn) addToBatch(k *Call) {
	b, bytes := &c.batches[k.Batch-1], len(*k.kept)+batchCost
	if b.bytes+bytes > fair.Large {
		b.begin()
	}
	b.requests, b.bytes = append(b.requests, k.request), b.bytes+bytes
}

// release begins the batches. The reading goroutine calls it before it may wait for anything.
func (c *Conn) startPending() {
	for i := range c.batches {
		c.batches[i].begin()
	}
	if k := c.leader; k != nil {
		c.leader = nil
		c.s.workers.run(k)
	}
}

// startLeader starts the request that Call.Leads has delayed. Unlike release it may execute the request on the reading
// goroutine, so the caller must not hold mu.
func (c *Conn) startLeader() {
	if k := c.leader; k != nil {
		c.leader = nil
		k.begin()
	}
}

// begin hands the requests to a worker, and leaves the batch empty.
func (b *batch) begin() {
	switch len(b.requests) {
	case 0:
	case 1:
		k := b.requests[0].call()
		b.requests[0] = nil
		*b = batch{requests: b.requests[:0]}
		k.c.s.workers.run(k)
	default:
		full := *b
		*b = batch{requests: make([]Request, 0, len(full.requests))}
		full.requests[0].call().c.s.workers.run(full)
	}
}

func (b batch) run() {
	last := b.requests[len(b.requests)-1].call() // its time is up last
	for _, r := range b.requests[0].(Batched).DoBatch(&last.ctx, b.requests) {
		r.call().begin()
	}
}
