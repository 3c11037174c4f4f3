package replica

import (
	"context"
	"sync"

	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

// A readBatch lets reads share the answer to one question. One round is under way at a time, and serves the reads that
// arrived before the round began. Reads that arrive meanwhile wait for the next round. The first read of an idle batch
// asks by itself.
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

// close tells waiting reads to retry, and waits for the round that is under way.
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

// wait gives the answer of a round that began after the call.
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

// next ends a round. If reads wait, another goroutine makes the next round.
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
