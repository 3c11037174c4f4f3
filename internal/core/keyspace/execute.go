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
func (e *Engine) execute(waiting func() []*Work) int {
	all := waiting()
	b := &batch{e: e, retry: retrier{takeTurn: all[0].Writes && e.isContested(all)}}
	defer b.free()
	defer b.releaseReservation(all[0].ctx)
	for alone := false; ; b.free() {
		b.ctx, b.shared = all[0].ctx, len(all) > 1 || all[0].group
		b.begin(all)
		early := len(all) // the works that arrived before the first read
		if !alone && b.failed == nil {
			if all = waiting(); len(all) > early {
				b.shared = true
				b.begin(all)
			}
		}
		n, err := b.attempt(all, early)
		switch {
		case err == nil:
			return n
		case err == errAgain:
		case len(all) > 1 && mayFitAlone(err):
			alone, all = true, all[:1]
		default:
			for _, w := range all[:n] { // invariant 5
				w.err = err
			}
			return n
		}
	}
}

// mayFitAlone reports whether err refuses a batch as a whole, so that a part of the batch may still be accepted.
// Nothing has changed after such an error.
func mayFitAlone(err error) bool {
	return errors.Is(err, ErrLarge) || errors.Is(err, ErrOld) || errors.Is(err, store.ErrFull)
}

// attempt runs the first n works of all and commits their changes. Works from index early on arrived after the batch
// had started to read. The error is errAgain if the works have to run again.
func (b *batch) attempt(all []*Work, early int) (n int, err error) {
	ctx, cancel := sharedContext(all)
	defer cancel()
	b.ctx, b.started = ctx, time.Now()
	for n < len(all) && b.failed == nil && (n == 0 || !b.isFull()) {
		b.last = n == len(all)-1
		b.run(all[n])
		n++
	}
	n = max(n, 1)
	runTime := time.Since(b.started)
	b.shared = n > 1 || all[0].group
	b.late = n > early && !mutant.TrustOldReads
	if err = b.failed; err == nil {
		if slices.ContainsFunc(all[:n], func(w *Work) bool { return w.err == nil && w.isAbandoned() }) {
			return n, errAgain // The next attempt leaves that work out.
		}
		err = b.commit()
	}
	switch {
	case err != errAgain:
	case ctx.Err() != nil:
		err = wire.Disconnected
	default:
		b.lostConflict(all[:n], runTime)
	}
	return n, err
}

// isFull reports whether the batch should be committed before another work runs.
func (b *batch) isFull() bool {
	return b.made > maxBatchBytes || len(b.list) >= maxBatchRecords || time.Since(b.started) > maxBatchRunTime
}

// run runs w on the records as the earlier works of the batch have left them, and sets w.err. If w fails, its changes
// are rolled back, but its reads stay in the read set.
func (b *batch) run(w *Work) {
	t := &Tx{b: b, w: w}
	b.payer = w.Memory
	if w.isAbandoned() {
		w.err = ErrAbandoned
	} else if w.err = t.watched(); w.err == nil {
		w.err = w.Run(t)
	}
	if w.err != nil {
		t.Undo(0)
	}
}

func (w *Work) isAbandoned() bool { return w.Abandoned != nil && w.Abandoned() }

// sharedContext returns a context that lasts until the contexts of all works have ended.
func sharedContext(all []*Work) (context.Context, context.CancelFunc) {
	contexts := make([]context.Context, len(all))
	for i, w := range all {
		contexts[i] = w.ctx
	}
	return combiner.Together(contexts)
}
