package clientsession

import "context"

type idsKey struct{}

// WithIDs returns a context that controls which ID a store's Register method gives a new client session. The store
// picks a random number, and uses the result of derive for that number.
func WithIDs(ctx context.Context, derive func(random uint64) uint64) context.Context {
	return context.WithValue(ctx, idsKey{}, derive)
}

// DeriveID returns the ID for a client session that is registered with ctx, given a random number.
func DeriveID(ctx context.Context, random uint64) uint64 {
	if derive, ok := ctx.Value(idsKey{}).(func(uint64) uint64); ok {
		return derive(random)
	}
	return random
}
