package main

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"sync"
	"sync/atomic"
	"time"
)

// largeSize is the size in bytes of the values that the flag -large writes.
const largeSize = 1 << 20

// largeWriters are clients that rewrite one large value each, as fast as they can, while a workload is measured.
type largeWriters struct {
	began   time.Time
	written atomic.Uint64
	cancel  context.CancelFunc
	running sync.WaitGroup
	clients []client
	errs    []error // the error that ended each writer, if any
}

// startLargeWriters starts the given number of writers, on connections of their own. The caller must call stop.
func startLargeWriters(ctx context.Context, f *serverGroup, count int) (*largeWriters, error) {
	l := &largeWriters{began: time.Now(), errs: make([]error, count)}
	if count > 0 {
		var err error
		if l.clients, err = f.connect(count); err != nil {
			return nil, err
		}
	}
	ctx, l.cancel = context.WithCancel(ctx)
	for i := range count {
		l.running.Go(func() { l.errs[i] = l.write(ctx, i) })
	}
	return l, nil
}

// write runs the writer with index i until ctx is done or a write fails.
func (l *largeWriters) write(ctx context.Context, i int) error {
	id, data := binary.BigEndian.AppendUint64(make([]byte, idLen-8), uint64(i+1)), make([]byte, largeSize)
	rand.Read(data)
	for ctx.Err() == nil {
		rand.Read(data[:stampLen])
		if err := l.clients[i].add(ctx, id, data); err != nil {
			return err
		}
		l.written.Add(1)
	}
	return nil
}

// stop waits for the writes in flight. It returns the writes per second of all writers together, and their errors.
func (l *largeWriters) stop() (rate float64, errs errorCounts) {
	l.cancel()
	l.running.Wait()
	closeAll(l.clients)
	errs = errorCounts{}
	for _, err := range l.errs {
		if err != nil {
			errs["large write: "+err.Error()]++
		}
	}
	return float64(l.written.Load()) / time.Since(l.began).Seconds(), errs
}
