package clientsession

import (
	"context"

	"github.com/distcache/distcache/wire"
)

type requestIDsKey struct{}

// WithRequestIDs returns a context that makes a write to a store.Registrar safe to retry, by attaching request IDs to
// the write. Pass one ID for a single write, or one ID per request for a call of a store.Sequencer or store.Batcher.
func WithRequestIDs(ctx context.Context, ids ...wire.Identity) context.Context {
	return context.WithValue(ctx, requestIDsKey{}, ids)
}

// RequestIDs returns the request IDs that [WithRequestIDs] has attached to ctx, or nil if there are none.
func RequestIDs(ctx context.Context) []wire.Identity {
	ids, _ := ctx.Value(requestIDsKey{}).([]wire.Identity)
	return ids
}
