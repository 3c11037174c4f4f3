package keyspace

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/combiner"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A batch accepts no further work once it has reached one of these limits.
const (
	maxBatchBytes   = 1 << 20 // of the values that its works have written
	maxBatchRecords = wire.MaxParts / 2
	maxBatchRunTime = 10 * time.Millisecond
)

// execute runs a batch of works and returns how many it has finished, which is at least one. waiting returns the works
// that may join the batch; a later call returns the same works followed by those that have arrived since.
func (e *Engine) execute(waiting func() []*Txn) int {
	txns := waiting()
	b := &batch{e: e, retry: retrier{takeTurn: txns[0].Writes && e.isContested(txns)}}
	defer b.free()
	defer b.releaseReservation(txns[0].ctx)
	for alone := false; ; b.free() {
		b.ctx, b.shared = txns[0].ctx, len(txns) > 1 || txns[0].group
		b.prefetch(txns)
		early := len(txns) // the works that arrived before the first read
		if !alone && b.failed == nil {
			if txns = waiting(); len(txns) > early {
				b.shared = true
				b.prefetch(txns)
			}
		}
		n, err := b.attempt(txns, early)
		switch {
		case err == nil:
			return n
		case err == errConflict:
		case len(txns) > 1 && mayFitAlone(err):
			alone, txns = true, txns[:1]
		default:
			for _, txn := range txns[:n] { // invariant 5
				txn.err = err
			}
			return n
		}
	}
}

// mayFitAlone reports whether err refuses a batch as a whole, so that a part of the batch may still be accepted.
// Nothing has changed after such an error.
func mayFitAlone(err error) bool {
	return errors.Is(err, ErrTooLarge) || errors.Is(err, ErrNeedsUpgrade) || errors.Is(err, store.ErrFull)
}

// attempt runs the first n works of all and commits their changes. Works from index early on arrived after the batch
// had started to read. The error is errConflict if the works have to run again.
func (b *batch) attempt(txns []*Txn, early int) (n int, err error) {
	ctx, cancel := sharedContext(txns)
	defer cancel()
	b.ctx, b.started = ctx, time.Now()
	for n < len(txns) && b.failed == nil && (n == 0 || !b.isFull()) {
		b.last = n == len(txns)-1
		b.run(txns[n])
		n++
	}
	n = max(n, 1)
	runTime := time.Since(b.started)
	b.shared = n > 1 || txns[0].group
	b.late = n > early && !mutant.TrustOldReads
	if err = b.failed; err == nil {
		if slices.ContainsFunc(txns[:n], func(txn *Txn) bool { return txn.err == nil && txn.isAbandoned() }) {
			return n, errConflict // The next attempt leaves that work out.
		}
		err = b.commit()
	}
	switch {
	case err != errConflict:
	case ctx.Err() != nil:
		err = wire.Disconnected
	default:
		b.lostConflict(txns[:n], runTime)
	}
	return n, err
}

// isFull reports whether the batch should be committed before another work runs.
func (b *batch) isFull() bool {
	return b.producedBytes > maxBatchBytes || len(b.entries) >= maxBatchRecords || time.Since(b.started) > maxBatchRunTime
}

// run runs w on the records as the earlier works of the batch have left them, and sets w.err. If w fails, its changes
// are rolled back, but its reads stay in the read set.
func (b *batch) run(txn *Txn) {
	t := &Tx{b: b, txn: txn}
	b.payer = txn.Memory
	if txn.isAbandoned() {
		txn.err = ErrAbandoned
	} else if txn.err = t.checkWatched(); txn.err == nil {
		txn.err = txn.Run(t)
	}
	if txn.err != nil {
		t.Undo(0)
	}
}

func (txn *Txn) isAbandoned() bool { return txn.Abandoned != nil && txn.Abandoned() }

// sharedContext returns a context that lasts until the contexts of all works have ended.
func sharedContext(txns []*Txn) (context.Context, context.CancelFunc) {
	contexts := make([]context.Context, len(txns))
	for i, txn := range txns {
		contexts[i] = txn.ctx
	}
	return combiner.SharedContext(contexts)
}
