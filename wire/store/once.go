package store

import (
	"context"

	"github.com/distcache/distcache/wire"
)

// A Registrar is a [Store] that carries out a write once, however often it is asked for under one [wire.Identity], also
// through other nodes: see [Once].
type Registrar interface {
	Store
	// Register returns a new Identity.Client. It is forgotten when it has asked for no write for some minutes. There is
	// a bound on how many there are.
	Register(ctx context.Context) (client uint64, err error)
}

type onceKey struct{}

// Once returns a context for a call that writes, of a [Registrar]: it asks for the write under this identity. Of
// several requests, for [Sequencer] or [Batcher], each has its own. If the store does not know the client any more, the
// call returns [wire.UnknownClient], and has done nothing.
func Once(ctx context.Context, ids ...wire.Identity) context.Context {
	return context.WithValue(ctx, onceKey{}, ids)
}

// Identities are those that Once was given.
func Identities(ctx context.Context) []wire.Identity {
	ids, _ := ctx.Value(onceKey{}).([]wire.Identity)
	return ids
}
