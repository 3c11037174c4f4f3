package keyspace

import (
	"context"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/wire"
)

// This file corrects the times in a late commit, which is a commit that was resent through an outage and confirmed only
// after its timeout. The store may have applied it at any moment in between. So a TTL may have run down before the
// client gets the reply. Before the commit's transactions return, one more transaction repairs that:
//
//  1. A record that still has the commit's version gets its full TTL again. An absolute deadline needs no repair.
//  2. If a TTL may have run out, and its transaction has read the record and written nothing else, the outcome is
//     reported as unknown. That is how a lock is taken or extended, and another client may hold the lock by now.
//  3. The functions passed to Tx.IfLate correct the times that are part of a value.

// MayBeLate reports whether the transaction's commit can be resent after its timeout.
func (t *Tx) MayBeLate() bool { return t.txn.Resend.Enabled() }

// IfLate has correct run in a new transaction if this transaction's commit is confirmed only after its timeout. correct
// must check that the change is still there: other clients may have written since, and a rollback does not cancel it.
func (t *Tx) IfLate(correct func(*Tx) error) { t.b.corrections = append(t.b.corrections, correct) }

// mayLock reports whether the transaction, which has just run, may have done nothing but take or extend a lock.
func (t *Tx) mayLock() bool {
	return t.MayBeLate() && !t.txn.Unconditional &&
		!slices.ContainsFunc(t.undo, func(was entry) bool { return !was.published && was.name != t.undo[0].name })
}

// correctTimes corrects the times in the batch's late commit, which was first sent at the given time.
func (b *batch) correctTimes(sent time.Time) {
	if mutant.ArrivalTime {
		return
	}
	first := b.running[0]
	ctx, cancel := context.WithTimeout(context.WithoutCancel(b.ctx), first.Resend.Timeout)
	defer cancel()
	b.releaseReservation(ctx)
	txn := &Txn{Writes: true, Brief: true, Memory: first.Memory, Client: first.Client}
	renewed := make(map[*entry]bool) // has a key for each record to which the commit gave an expiry
	for _, e := range b.entries {
		r := e.current
		if e.changed && r != nil && r.Timeout > 0 && !r.ExactExpiry && (!e.inReadSet || r.Timeout != e.ttl) {
			renewed[e], txn.Reads = false, append(txn.Reads, e.name)
		}
	}
	txn.Run = func(tx *Tx) (err error) {
		for e := range renewed {
			if renewed[e], err = tx.renew(e); err != nil {
				return err
			}
		}
		for _, correct := range b.corrections {
			if err := correct(tx); err != nil {
				return err
			}
		}
		return nil
	}
	err := b.e.try(ctx, txn)
	for e, ok := range renewed {
		if (err != nil || !ok) && e.inReadSet && e.changedBy.mayLock && e.current.Timeout <= time.Since(sent) {
			e.changedBy.err = wire.Disconnected
		}
	}
}

// renew restores the full TTL of the record e, which a late commit has written. It reports whether the
// record still has the version of that commit.
func (t *Tx) renew(e *entry) (unchanged bool, err error) {
	want := touchPart(e.current)
	stored, err := t.Look(e.name)
	if err != nil || stored == nil || stored.Version != e.current.Version {
		return false, err
	}
	return true, t.SetExpiry(e.name, &want)
}
