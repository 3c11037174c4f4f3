package keyspace

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/combiner"
	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/routing/forward"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// These constants limit the size of a batch. A batch that has reached any of them accepts no more transactions.
const (
	maxBatchBytes   = 1 << 20 // the maximum total size of the values that one batch writes
	maxBatchRecords = wire.MaxParts / 2
	// maxBatchRunTime and maxBatchTime limit how long a batch keeps running further transactions before it commits.
	// maxBatchRunTime excludes the time spent waiting for reads, and maxBatchTime includes that time. If the short
	// limit included it, a slow store would get one commit per script, just when it most needs fewer commits.
	maxBatchRunTime = 10 * time.Millisecond
	maxBatchTime    = 100 * time.Millisecond
)

// A runTimer measures for how long the transactions of one attempt have run.
type runTimer struct {
	started time.Time     // when the first transaction started
	waited  time.Duration // how long the transactions have waited for reads of records
}

// isUp reports whether the attempt has reached maxBatchRunTime or maxBatchTime.
func (t *runTimer) isUp() bool {
	return time.Since(t.started) > min(maxBatchRunTime+t.waited, maxBatchTime)
}

// execute runs a batch of transactions, and retries it after write conflicts. It returns how many transactions it has
// finished, which is at least one. The callback returns the candidates for the batch. Calling it again returns the same
// transactions, followed by any that have arrived since.
func (e *Engine) execute(waiting func() []*Txn) int {
	txns := waiting()
	isCached := e.isCached(txns[0])
	if !isCached {
		if n := e.forward(txns); n > 0 {
			return n
		}
	}
	b := e.newBatch(txns[0].ctx)
	b.retry.takeTurn = txns[0].Writes && !isCached && e.isContested(txns)
	b.reads.isFirstAttempt = !e.store.inMemory
	var wroteNothing *atomic.Bool
	if txns[0].Writes && !isCached && !e.store.inMemory {
		wroteNothing = e.wroteNothing(txns[0])
		b.reads.expectsWrite = !wroteNothing.Load()
	}
	defer b.free()
	defer b.releaseReservation(txns[0].ctx)
	for alone := false; ; b.free() {
		b.ctx, b.shared = txns[0].ctx, len(txns) > 1 || txns[0].group
		b.indivisible = txns[0].Indivisible
		b.prefetch(txns)
		early := len(txns) // the number of transactions that arrived before the first read
		// A transaction that joined a repeated read would make the batch validate that read.
		if !alone && b.failed == nil && !b.retry.longRead.isRepeated() {
			txns = waiting()
			if len(txns) > early {
				b.shared = true
				b.prefetch(txns)
			}
		}
		n, err := b.attempt(txns, early)
		err = b.store.fallBack(err)
		switch {
		case err == nil:
			if wroteNothing != nil {
				wroteNothing.Store(!b.outcome.sent)
			}
			return n
		case err == errConflict && b.retry.conflicts == 1 && !b.retry.reserved:
			// A blocking command becomes forwardable once it has found data.
			b.free()
			if n := e.forward(txns); n > 0 {
				return n
			}
		case err == errConflict, err == errUnconfirmed, err == errFallBack:
		case len(txns) > 1 && mayFitAlone(err):
			alone, txns = true, txns[:1]
			b.retry.longRead = longRead{} // It lists the records of the other transactions too.
		case b.pages.newTree && !txns[0].group && mayFitAlone(err):
			b.retry.flat = true
		default:
			timedOutUnsent := txns[0].ctx.Err() != nil && !b.outcome.sent
			for timedOutUnsent && n < len(txns) && txns[n].isNearlyOverdue() {
				n++
			}
			// Fail every transaction that ran, since each may depend on the uncommitted changes of the earlier ones.
			for _, txn := range txns[:n] {
				txn.err = b.outcome.failure(err)
			}
			return n
		}
	}
}

// minTimeLeft is the time that a transaction must have left in order to start a batch after one that has timed out. A
// batch reads within the deadline of its oldest transaction. So in a backlog, each batch would otherwise fail in turn.
const minTimeLeft = 50 * time.Millisecond

func (txn *Txn) isNearlyOverdue() bool {
	deadline, ok := txn.ctx.Deadline()
	return ok && time.Until(deadline) < minTimeLeft
}

// mayFitAlone reports whether it is worth retrying a batch's transactions one at a time after the batch failed with
// err. If it returns true, the failed batch had no effect.
func mayFitAlone(err error) bool {
	return errors.Is(err, ErrTooLarge) || errors.Is(err, ErrUnsupported) || errors.Is(err, store.ErrFull) ||
		errors.Is(err, wire.Denied) || errors.Is(err, forward.ErrReplyRefused)
}

// attempt makes one try at executing the batch: it runs txns in order until the batch is full, and commits their
// changes. It returns the number n of transactions that it ran, and errConflict if the batch must be retried. The
// parameter early is how many of txns arrived before the batch first read from the store.
func (b *batch) attempt(txns []*Txn, early int) (n int, err error) {
	ctx, cancel := sharedContext(txns)
	defer cancel()
	b.ctx = ctx
	b.timer = runTimer{started: time.Now()}
	resends := txns[0].Resend.Enabled()
	for n < len(txns) && b.failed == nil {
		if n > 0 && (b.isFull() || !txns[n].mayShareCommit(resends)) {
			break
		}
		b.last = n == len(txns)-1
		b.run(txns[n])
		n++
	}
	n = max(n, 1)
	runTime := time.Since(b.timer.started)
	b.shared = n > 1 || txns[0].group
	b.reads.hasLatecomer = n > early && !mutant.TrustOldReads
	err = b.failed
	if err == nil {
		if slices.ContainsFunc(txns[:n], func(txn *Txn) bool { return txn.err == nil && txn.isAbandoned() }) {
			return n, errConflict // A client has disconnected, so retry the batch without its transaction.
		}
		if b.memory.exhausted && b.retry.longRead.isRepeated() {
			b.retry.longRead.forbid()
			return n, errConflict
		}
		if b.memory.exhausted && len(txns) > 1 {
			return n, ErrTooLarge // The first transaction is retried alone.
		}
		if n == 1 && txns[0].err == ErrTooLarge && b.pages.newTree {
			// The retry may fit, because it does not split large values into pages.
			return n, b.confirmRefusal(ErrTooLarge)
		}
		b.running = txns[:n]
		began := time.Now()
		err = b.commit()
		isLate := resends && b.outcome.sent && time.Since(began) > txns[0].Resend.Timeout
		if err == nil && isLate {
			b.correctTimes(began)
		}
	}
	err = b.confirmRefusal(err)
	if err == errConflict || err == errUnconfirmed {
		b.rememberLongRead()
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

// mayShareCommit reports whether txn may be part of a commit that is resent through an outage, or of one that is not.
func (txn *Txn) mayShareCommit(resends bool) bool {
	return txn.Resend.Enabled() == resends || resends && txn.mayBeLate()
}

// isFull reports whether the batch has reached a size or time limit, and should be committed before another transaction
// runs.
func (b *batch) isFull() bool {
	hasManyRecords := len(b.records.entries)+len(b.messages) >= maxBatchRecords
	hasLargeCommit := b.producedBytes > maxBatchBytes || b.replies.size > forward.MaxReplyBytes
	return hasManyRecords || hasLargeCommit || b.usesMuchMemory() || b.timer.isUp()
}

// usesMuchMemory reports whether the batch must leave the rest of its memory limits to the running transaction.
func (b *batch) usesMuchMemory() bool {
	return b.memory.read > maxReadBytes/4 || b.notifications.size() > maxNotificationBytes/2
}

// run runs the transaction txn and stores its error in txn.err. txn sees the changes of the batch's earlier
// transactions. If txn fails, its changes are rolled back. The commit still checks the records that txn read, because
// they may have caused the failure.
func (b *batch) run(txn *Txn) {
	t := &Tx{b: b, txn: txn, notificationsBefore: len(b.notifications.list)}
	b.memory.payer = txn.Memory
	b.clients.add(txn.Client)
	if txn.isAbandoned() {
		txn.err = ErrAbandoned
	} else {
		txn.err = t.checkWatched()
	}
	if txn.err == nil {
		txn.err = b.runScouting(t)
	}
	if txn.err != nil {
		t.rollBack()
		txn.err = b.outcome.failure(txn.err)
	}
	txn.mayLock = t.mayLock()
	if txn.incoming != nil {
		txn.changedBytes = t.changedBytes()
	}
	t.keepPages(0)
}

func (txn *Txn) isAbandoned() bool { return txn.Abandoned != nil && txn.Abandoned() }

// sharedContext returns a context that is done only when the contexts of all txns are done.
func sharedContext(txns []*Txn) (context.Context, context.CancelFunc) {
	contexts := make([]context.Context, len(txns))
	for i, txn := range txns {
		contexts[i] = txn.ctx
	}
	return combiner.SharedContext(contexts)
}
