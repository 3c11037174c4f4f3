package tickets

import (
	"context"
	"time"

	"github.com/distcache/distcache/wire/store"
)

// These limit one round of AwaitSet. A current node lists all sets in one step. A node of an earlier release has to
// scan the clients' records too, so the scan continues in the next round.
const (
	searchSteps = 4
	searchCount = 1000 // records per step
)

// AwaitSet searches s for a set of ticket keys at every interval. It returns true when it finds one, and false when ctx
// is done.
func AwaitSet(ctx context.Context, s store.Keyspace, interval time.Duration) bool {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	var cursor uint64
	for !search(ctx, s, &cursor) {
		select {
		case <-ctx.Done():
			return false
		case <-ticker.C:
		}
	}
	return true
}

// search continues a scan at cursor, and reports whether it has found a set. An error ends the round.
func search(ctx context.Context, s store.Keyspace, cursor *uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for range searchSteps {
		found, next, err := s.Scan(ctx, 0, *cursor, searchCount, []byte(setPrefix))
		if err != nil {
			return false
		}
		for _, f := range found {
			if _, _, err := Load(ctx, s, f.Key[len(setPrefix):]); err == nil { // a deleted set still has a record
				return true
			}
		}
		if *cursor = next; next == 0 {
			break
		}
	}
	return false
}
