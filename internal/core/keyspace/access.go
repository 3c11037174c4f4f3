package keyspace

import (
	"cmp"
	"context"

	"github.com/distcache/distcache/internal/core/access"
	"github.com/distcache/distcache/wire/store"
)

// This file applies the cluster's access rules to the Redis and memcached clients of a node; see package access.
//
//  1. A transaction is refused before it joins a batch or takes a lock if its client may not read one of Txn.Names.
//  2. Every method of Tx that reaches data checks the client's rights as of the run's first such call.
//     Transactions of different clients can therefore share a batch.
//  3. A command that is a single store request is checked just before that request.
//
// On a proxy there are no rights to check. If a node refuses a batch, its transactions are retried one at a time, so
// only those that lack access fail (see mayFitAlone).

// authorize checks the records that txn declares. A transaction without any, such as INFO, may need no leader.
func (txn *Txn) authorize(ctx context.Context) error {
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

// Rights returns the rights of the transaction's client. If the node cannot confirm them, the batch fails.
func (t *Tx) Rights() *access.Rights {
	if t.rights == nil && t.txn.Client != nil {
		var err error
		if t.rights, err = t.txn.Client.Rights(t.b.ctx); err != nil {
			t.b.failed, t.rights = cmp.Or(t.b.failed, err), t.txn.Client.Latest()
		}
	}
	return t.rights
}

// authorize checks the job's single store request. If it returns false, it has completed the job with an error.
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
