// Package inspect gives the admin API, the metrics and the tests a view into a store, without adding to the store's
// public methods.
package inspect

import (
	"context"

	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/data/feed"
	"github.com/distcache/distcache/internal/monitoring/hot"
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
	// FeedStats returns statistics about the events that the store keeps in memory.
	FeedStats() feed.Stats
	// ListPages returns the sorted keys of all pages that belong to the collections of database db. Consistency checks
	// compare them with the pages that can be reached from the roots.
	ListPages(ctx context.Context, db uint8) ([]string, error)
}

// An ExpiringCounter is a store that counts its items that have an expiry.
type ExpiringCounter interface{ Expiring() int }

// WalkStep is the number of keys that WalkSizes examines before it unlocks the store.
const WalkStep = 500

// Of returns the Inspector of store, or nil if it has none.
func Of(store any) Inspector { return extension.As[Inspector](store) }

// A ProxyCounter is the extension of a proxy.
type ProxyCounter interface {
	// StartCounting returns the counter to which the proxy's servers report their clients' requests. From then on, the
	// nodes rely on that counter, and no longer count the proxy's requests for records.
	StartCounting() *hot.Counter
}

// CounterOf returns the Counter to which a server of store must report its clients' requests, or nil if there is none.
func CounterOf(store any) *hot.Counter {
	if i := Of(store); i != nil {
		return i.Counter()
	}
	if proxy := extension.As[ProxyCounter](store); proxy != nil {
		return proxy.StartCounting()
	}
	return nil
}
