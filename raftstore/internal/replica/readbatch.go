package replica

import (
	"context"
	"sync"

	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

// A readBatch lets concurrent reads share one network round: a quorum check or a read index request. Only one round is
// in flight at a time, and it serves only the reads that arrived before it began. Later reads wait for the next round.
// If no round is in flight, a read runs the round on its own goroutine.
type readBatch struct {
	round func(context.Context) (ReadIndex, error)

	mu      sync.Mutex
	waiting []chan<- roundResult
	running bool
	closed  bool
	wg      sync.WaitGroup
}

type roundResult struct {
	index ReadIndex
	err   error
}

func newReadBatch(ask func(context.Context) (ReadIndex, error)) *readBatch {
	return &readBatch{round: ask}
}

// close fails waiting and future reads with batch.ErrRetry, and waits for the request to other nodes that is in flight.
func (b *readBatch) close() {
	b.mu.Lock()
	b.closed = true
	waiting := b.waiting
	b.waiting = nil
	b.mu.Unlock()
	for _, w := range waiting {
		w <- roundResult{err: batch.ErrRetry}
	}
	b.wg.Wait()
}

// wait returns the log index that a read must see (the read index). Concurrent callers share one request to the other
// nodes. A caller never shares a request that was sent before its call, because the result could be stale.
func (b *readBatch) wait(ctx context.Context) (ReadIndex, error) {
	b.mu.Lock()
	if b.closed {
		b.mu.Unlock()
		return ReadIndex{}, batch.ErrRetry
	}
	if !b.running {
		b.running = true
		b.wg.Add(1)
		b.mu.Unlock()
		index, err := b.round(ctx)
		b.finishRound()
		return index, err
	}
	answer := make(chan roundResult, 1)
	b.waiting = append(b.waiting, answer)
	b.mu.Unlock()
	select {
	case o := <-answer:
		return o.index, o.err
	case <-ctx.Done():
		return ReadIndex{}, ctx.Err()
	}
}

// finishRound completes the current round, which is a quorum check or a read index request that concurrent reads
// share. If more reads are waiting, it starts the next round in a new goroutine.
func (b *readBatch) finishRound() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.waiting) == 0 {
		b.running = false
		b.wg.Done()
		return
	}
	waiting := b.waiting
	b.waiting = nil
	go func() {
		index, err := b.round(context.Background())
		for _, w := range waiting {
			w <- roundResult{index, err}
		}
		b.finishRound()
	}()
}
