package keyspace

import (
	"context"
	"slices"
)

// DoChain executes first and a chain of further transactions, in order and in one commit. It lets one blocked client
// serve the clients that wait behind it. Every transaction must have its field Memory set.
//
// After the transaction number i has succeeded, where first has the number 0, next(tx, i) returns the following
// transaction, or nil to end the chain. The chain also ends when a transaction fails or the commit is full. After a
// conflict, the chain is built again from the start.
//
// If the chain is forwarded, next is not called. The leader then executes first and the transactions in behind.
//
// DoChain returns the result of each executed transaction, as [Engine.Do] would. The transactions after those had no
// effect. If the result is empty, the caller must execute first by itself.
func (e *Engine) DoChain(ctx context.Context, first *Txn, behind []*Txn,
	next func(tx *Tx, i int) *Txn) (results []error) {
	var ran []*Txn
	whole := &Txn{group: true, Names: first.Names, Reads: first.Reads, Writes: true, Brief: first.Brief,
		Speculative: first.Speculative, Memory: first.Memory, Client: first.Client, Resend: first.Resend}
	whole.members = append([]*Txn{first}, behind...)
	whole.setExecuted = func(n int) { ran = whole.members[:n] }
	whole.Abandoned = func() bool {
		return slices.ContainsFunc(ran, func(txn *Txn) bool { return txn.err == nil && txn.isAbandoned() })
	}
	whole.Run = func(tx *Tx) error {
		b := tx.b
		b.last, ran = false, ran[:0]
		for txn := first; txn != nil; txn = next(tx, len(ran)-1) {
			b.run(txn)
			if b.failed != nil || txn.lacksMemory() {
				break
			}
			ran = append(ran, txn)
			if txn.err != nil || b.isFull() || len(ran) == maxGroup {
				break
			}
		}
		return b.failed
	}
	switch err := e.Do(ctx, whole); {
	case err == ErrAbandoned, mayFitAlone(err):
		return nil
	case err != nil:
		return slices.Repeat([]error{err}, max(len(ran), 1))
	}
	for _, txn := range ran {
		results = append(results, txn.err)
	}
	return results
}
