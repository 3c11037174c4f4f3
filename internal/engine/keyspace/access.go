package keyspace

import (
	"cmp"
	"context"
	"hash/maphash"
	"slices"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/routing/resend"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file applies the cluster's access rules to the Redis and memcached clients of a node; see package access.
//
//  1. A transaction is refused before it joins a batch or takes a lock if its client may not read one of Txn.Names.
//     Test: TestForbiddenTxnReadsNothing.
//  2. Every method of Tx that reaches data checks the client's rights as of the run's first such call.
//     Transactions of different clients can therefore share a batch.
//     Tests: TestRelayedCommandsKeepTheirClient, TestClientsDoNotShareARequest.
//  3. A command that is a single store request is checked just before that request. Test: TestMemcachedTextCommands.
//  4. A client can delay other writers only of records that it may write itself. That goes for key locks, and for the
//     leases that retry.go calls turns and reservations. Test: TestReaderDelaysNoWriter.
//  5. A commit names its clients, so that the node can check it again until it is applied.
//     Test: TestSharedCommitOmitsABlockedClient.
//  6. No node knows the clients of a proxy, so their writes come with a check, which the proxy makes before each
//     attempt. Tests: TestResendNeedsPasswordAndRights, TestWriteThatWaitsForANodeIsCheckedAgain.
//     A forwarded command needs no such check. It is executed at most once, and declined if it arrives late.
//     Test: TestUnsentForwardedCommandIsCheckedAgain.
//
// On a proxy, only the clients with a password have rights to check. If a node refuses a batch, its transactions are
// retried one at a time, so only those that lack access fail (see mayFitAlone).

// authorize returns wire.Denied unless the client may read all records in txn.Names. A transaction that names no
// records, such as INFO, may have to work without a leader.
func (txn *Txn) authorize(ctx context.Context) error {
	if txn.Client == nil {
		return nil
	}
	if len(txn.Names) == 0 {
		return txn.Client.Recent().Any()
	}
	rights, err := txn.Client.Rights(ctx)
	if err != nil {
		return ErrNotExecuted
	}
	return mayRead(rights, txn.Names)
}

// mayRead checks that rights allow reading the named records.
func mayRead(rights *access.Rights, names []store.Name) error {
	for _, n := range names {
		if err := rights.Record(n.DB, n.Key, access.Read); err != nil {
			return err
		}
	}
	return nil
}

// appendLocks appends the key hashes of the locks that txn needs in order to write.
func (e *Engine) appendLocks(hashes []uint64, txn *Txn) []uint64 {
	rights := txn.Client.Latest()
	lock := func(n store.Name) {
		if rights.MayDelay(n.DB, n.Key) {
			hashes = append(hashes, e.hash(&n))
		}
	}
	for _, n := range txn.Names {
		lock(n)
	}
	for n := range txn.Watched {
		lock(n)
	}
	switch {
	case len(hashes) > 0 || !txn.Publishes:
		return hashes
	case rights.Unrestricted():
		return append(hashes, publishLock)
	}
	return append(hashes, maphash.String(e.seed, txn.Client.Name()))
}

// A clientSet lists the clients of a batch's transactions.
type clientSet []*access.Client

// add adds c to the set, unless c is nil.
func (s *clientSet) add(c *access.Client) {
	if c != nil && !slices.Contains(*s, c) {
		*s = append(*s, c)
	}
}

// isReadOnly reports whether some client in the set must not delay the writers of the record n.
func (s clientSet) isReadOnly(n store.Name) bool {
	return slices.ContainsFunc(s, func(c *access.Client) bool { return !c.Latest().MayDelay(n.DB, n.Key) })
}

// Rights returns the rights of the transaction's client. If the node cannot confirm them, the batch fails.
func (t *Tx) Rights() *access.Rights {
	if t.rights == nil && t.txn.Client != nil {
		var err error
		t.rights, err = t.txn.Client.Rights(t.b.ctx)
		if err != nil {
			t.b.failed, t.rights = cmp.Or(t.b.failed, err), t.txn.Client.Latest()
		}
	}
	return t.rights
}

// authorize checks a command that is a single store request against the access rules. If it returns false, it has
// completed the job with an error.
func (j *job[T, O]) authorize(ctx context.Context) bool {
	rights, err := j.client.Rights(ctx)
	if err == nil {
		err = rights.Request(ctx, &j.storeRequest)
	}
	if err != nil {
		j.write.MarkUnsent()
		j.Done(store.Result{Err: err})
	}
	return err == nil
}

// recheckRequest makes a proxy send w, a single store request, only while client may write the database db.
func recheckRequest(w *resend.Write, client *access.Client, db uint8) {
	if client.IsCheckedByProxy() {
		allows := func(r *access.Rights) bool { return r.MayUseDatabase(db, access.Write) }
		w.Recheck = func() error { return access.Clients{client}.Recheck(allows) }
	}
}

// recheckCommit makes a proxy send w, the commit of parts, only while each of clients may apply all parts.
func recheckCommit(w *resend.Write, clients clientSet, parts []wire.Part) {
	if len(clients) == 0 || !clients[0].IsCheckedByProxy() {
		return
	}
	allows := func(r *access.Rights) bool {
		return !slices.ContainsFunc(parts, func(p wire.Part) bool { return !r.MayApply(&p) })
	}
	w.Recheck = func() error { return access.Clients(clients).Recheck(allows) }
}
