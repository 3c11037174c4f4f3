package keyspace

import (
	"context"

	"github.com/distcache/distcache/internal/core/access"
	"github.com/distcache/distcache/wire/store"
)

// This file applies the cluster's access rules to the Redis and memcached clients of a node; see package access.
//
//  1. A transaction that declares a record that its client may not read is refused before it reaches the store.
//  2. Every method of Tx that reaches data checks the client's rights as of the start of the run. Transactions of
//     different clients can therefore share a batch.
//  3. A command that is a single store request is checked just before that request.
//
// On a proxy there are no rights to check. If a node refuses a batch, its transactions are retried one at a time, so
// only those that lack access fail (see mayFitAlone).

// authorize checks the records that txn declares.
func (txn *Txn) authorize(ctx context.Context) error {
	rights, err := txn.Client.Rights(ctx)
	if err != nil {
		return ErrNotExecuted
	}
	if rights.Unrestricted() {
		return nil
	}
	for n := range txn.Watched {
		if err := rights.Record(n.DB, n.Key, access.Read); err != nil {
			return err
		}
	}
	if err := mayRead(rights, txn.Names); err != nil {
		return err
	}
	return mayRead(rights, txn.Reads)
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

// Rights returns the rights of the transaction's client.
func (t *Tx) Rights() *access.Rights { return t.rights }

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
