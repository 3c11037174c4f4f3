package store

import (
	"context"

	"github.com/distcache/distcache/wire"
)

// A Registrar is a [Store] that deduplicates retried writes. It executes all writes with the same request ID
// ([wire.Identity]) at most once, even if they arrive through different nodes. See [Once].
type Registrar interface {
	Store
	// Register returns a new client ID, for use as the Client field of a [wire.Identity]. The store forgets the client
	// after some minutes without a write. The number of registered clients is limited.
	Register(ctx context.Context) (client uint64, err error)
}

type onceKey struct{}

// Once returns a context that makes a write to a [Registrar] safe to retry, by attaching request IDs to the write. Pass
// one ID for a single write, or one ID per request for a [Sequencer] or [Batcher] call. If the store has forgotten the
// client that the IDs name, the write does nothing and returns [wire.UnknownClient].
func Once(ctx context.Context, ids ...wire.Identity) context.Context {
	return context.WithValue(ctx, onceKey{}, ids)
}

// Identities returns the request IDs that [Once] attached to ctx, or nil if there are none.
func Identities(ctx context.Context) []wire.Identity {
	ids, _ := ctx.Value(onceKey{}).([]wire.Identity)
	return ids
}
