package keyspace

import (
	"context"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file corrects the times in a late commit, which is a commit that was resent through an outage and confirmed only
// after its timeout. The store may have applied it at any moment in between. So a TTL may have run down before the
// client gets the reply. Before the commit's transactions return, one more transaction repairs that:
//
//  1. A record that still has the commit's version gets its full TTL again. An absolute deadline needs no repair.
//     Test: TestLateCommitRenewsOnlyItsOwnRecords.
//  2. If a TTL may have run out, and its transaction has read the record and written nothing else, the outcome is
//     reported as unknown. That is how a lock is taken or extended, and another client may hold the lock by now.
//     Test: TestLateCommitIsCorrected.
//  3. The functions passed to Tx.IfLate correct the times that are part of a value. Test: TestLateCommitIsCorrected.

// lateRepairs lists what must be corrected if a batch's commit turns out to be late.
type lateRepairs struct {
	renewals    []renewal         // the TTLs that the commit has set
	corrections []func(*Tx) error // the functions that transactions have passed to Tx.IfLate
}

// MayBeLate reports whether the transaction's commit can be resent after its timeout.
func (t *Tx) MayBeLate() bool { return t.txn.mayBeLate() }

func (txn *Txn) mayBeLate() bool {
	return txn.Resend.Enabled() || txn.incoming != nil && txn.incoming.Waits
}

// IfLate has correct run in a new transaction if this transaction's commit is confirmed only after its timeout. correct
// must check that the change is still there: other clients may have written since, and a rollback does not cancel it.
func (t *Tx) IfLate(correct func(*Tx) error) {
	t.b.repairs.corrections = append(t.b.repairs.corrections, correct)
}

// mayLock reports whether the transaction, which has just run, may have done nothing but take or extend a lock.
func (t *Tx) mayLock() bool {
	return t.MayBeLate() && !t.txn.Unconditional &&
		!slices.ContainsFunc(t.undo, func(was entry) bool { return !was.published && was.name != t.undo[0].name })
}

// A renewal describes a record to which a commit has given a TTL.
type renewal struct {
	name    store.Name
	ttl     time.Duration
	version uint64
	mayLock bool // whether the record may be a lock; see rule 2 above
	by      *Txn
}

// renewals lists the TTLs that c sets for transactions that may be late. version is as for setVersions.
func (c *commit) renewals(version uint64) (list []renewal) {
	for i, e := range slices.Backward(c.entries) {
		if !c.parts[i].Do.SetsExpiry() {
			continue
		}
		if e != nil && e.changedBy.mayBeLate() {
			r := e.current
			hasRelativeTTL := r.Timeout > 0 && !r.ExactExpiry
			keepsExpiry := e.inReadSet && r.Timeout == e.ttl
			if hasRelativeTTL && !keepsExpiry {
				mayLock := e.inReadSet && e.changedBy.mayLock
				list = append(list, renewal{e.name, r.Timeout, version, mayLock, e.changedBy})
			}
		}
		version--
	}
	return list
}

// correctTimes corrects the times in the batch's late commit, which was first sent at the given time.
func (b *batch) correctTimes(sent time.Time) {
	first := b.running[0]
	ctx, cancel := context.WithTimeout(context.WithoutCancel(b.ctx), first.Resend.Timeout)
	defer cancel()
	b.releaseReservation(ctx)
	// The sender of a forwarded request renews its TTLs.
	own := slices.DeleteFunc(b.repairs.renewals, func(r renewal) bool { return r.by.incoming != nil })
	b.e.correctTimes(first, sent, lateRepairs{own, b.repairs.corrections})
}

// correctTimes makes the repairs for a late commit, whose first transaction is first.
func (e *Engine) correctTimes(first *Txn, sent time.Time, repairs lateRepairs) {
	if mutant.ArrivalTime {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(first.ctx), first.Resend.Timeout)
	defer cancel()
	txn := &Txn{Writes: true, Brief: true, Memory: first.Memory, Client: first.Client}
	for _, r := range repairs.renewals {
		txn.Reads = append(txn.Reads, r.name)
	}
	renewed := make([]bool, len(repairs.renewals))
	txn.Run = func(tx *Tx) (err error) {
		for i, r := range repairs.renewals {
			if renewed[i], err = tx.renew(r); err != nil {
				return err
			}
		}
		for _, correct := range repairs.corrections {
			if err := correct(tx); err != nil {
				return err
			}
		}
		return nil
	}
	err := e.try(ctx, txn)
	for i, r := range repairs.renewals {
		isRenewed := err == nil && renewed[i]
		mayHaveExpired := !isRenewed && r.ttl <= time.Since(sent)
		if r.mayLock && mayHaveExpired {
			r.by.err = wire.Disconnected
		}
	}
}

// renew restores the full TTL of a record that a late commit has written. It reports whether the record still has the
// version of that commit.
func (t *Tx) renew(r renewal) (unchanged bool, err error) {
	stored, err := t.Look(r.name)
	if err != nil || stored == nil || stored.Version != r.version {
		return false, err
	}
	return true, t.SetExpiry(r.name, &wire.Record{Timeout: r.ttl})
}
