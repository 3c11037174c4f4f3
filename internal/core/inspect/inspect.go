// Package inspect gives the admin API an operator's view into a store, without adding to the store's public methods.
package inspect

import (
	"context"

	"github.com/distcache/distcache/internal/core/hot"
)

// An Inspector looks into one store.
type Inspector interface {
	// WalkSizes calls visit for each client's key in database db that starts with prefix, with the bytes that the key
	// and its value count towards the limits. It reads no values, and locks the store only for short steps. A key that
	// exists during the whole walk is visited once. visit must be quick, and must neither use the store nor retain key.
	WalkSizes(ctx context.Context, db uint8, prefix []byte, visit func(key []byte, size int64)) error
	// Counter returns the counter to which the store's servers report their clients' requests.
	Counter() *hot.Counter
	// Hot counts the requests at all nodes of the store's cluster. It blocks for q.Duration.
	Hot(ctx context.Context, q hot.Query) (hot.Report, error)
}

// WalkStep is the number of keys that WalkSizes examines before it unlocks the store.
const WalkStep = 500

var adapters []func(store any) Inspector

// Register declares that the stores of type S have an Inspector. Call it from an init function.
func Register[S any](inspectorOf func(S) Inspector) {
	adapters = append(adapters, func(store any) Inspector {
		if s, ok := store.(S); ok {
			return inspectorOf(s)
		}
		return nil
	})
}

// Of returns the Inspector of store, or nil if it has none.
func Of(store any) Inspector {
	for _, adapt := range adapters {
		if i := adapt(store); i != nil {
			return i
		}
	}
	return nil
}

// CounterOf returns the Counter of store's Inspector, or nil if it has none, as a proxy does.
func CounterOf(store any) *hot.Counter {
	if i := Of(store); i != nil {
		return i.Counter()
	}
	return nil
}
