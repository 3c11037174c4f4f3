package store

import (
	"context"

	"github.com/distcache/distcache/internal/routing/clientsession"
	"github.com/distcache/distcache/wire"
)

// A Registrar is a [Store] that deduplicates retried writes. It executes all writes with the same request ID
// ([wire.Identity]) at most once, even if they arrive through different nodes. See [Identities].
type Registrar interface {
	Store
	// Register returns a new client ID, for use as the Client field of a [wire.Identity]. The store forgets the client
	// after some minutes without a write. The number of registered clients is limited.
	Register(ctx context.Context) (client uint64, err error)
}

// Identities returns the request IDs of the write to a [Registrar] that has the context ctx, or nil if there are none.
// A single write has one ID, and a call of a [Sequencer] or [Batcher] has one ID per request. If the store has
// forgotten the client that the IDs name, the write must do nothing and return [wire.UnknownClient].
func Identities(ctx context.Context) []wire.Identity { return clientsession.RequestIDs(ctx) }
