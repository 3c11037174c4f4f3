package memcache

import (
	"context"

	"github.com/distcache/distcache/wire/store"
)

// This file tells package keyspace what to do with the commands that a full store has refused.

// MayAdd implements [keyspace.Command].
func (o *op) MayAdd() bool {
	switch o.command {
	case cmdGet, cmdGetAndTouch, cmdTouch, cmdDelete:
		return o.create
	}
	return true
}

// Refused implements [keyspace.Command].
func (o *op) Refused() bool { return o.outcome.err == store.ErrFull }

// NeedsCleanup reports whether the command is a set that has been refused, and has yet to delete the old value. A set
// that has only waited too long for memory deletes nothing, like any other that times out. NeedsCleanup implements
// [keyspace.Cleaner].
func (o *op) NeedsCleanup() bool {
	return o.Refused() && !o.wasStarved && o.isPlainSet() && o.refusal == nil
}

// CleanUp deletes the old value of a refused set. It implements [keyspace.Cleaner].
func (o *op) CleanUp(ctx context.Context) {
	o.refusal = store.ErrFull
	o.OnTxnDone(o.s.engine.Do(ctx, o.newTxn()))
}
