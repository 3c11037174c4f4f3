package tickets

import (
	"context"
	"time"

	"github.com/distcache/distcache/wire/store"
)

// These constants limit how many records AwaitSet scans each time it looks for TLS ticket keys. The limit matters only
// with stores that also scan the clients' records. A longer scan continues at the next attempt.
const (
	searchSteps = 4
	searchCount = 1000 // records per scan step
)

// AwaitSet searches s for any set of ticket keys, once per interval. It returns true when it finds a set, and false
// when ctx is done.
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

// search scans s for up to searchSteps steps, starting at *cursor and advancing it, and reports whether it found a key
// set. It returns false on an error.
func search(ctx context.Context, s store.Keyspace, cursor *uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	for range searchSteps {
		found, next, err := s.Scan(ctx, 0, *cursor, searchCount, []byte(setPrefix))
		if err != nil {
			return false
		}
		for _, f := range found {
			if _, _, err := Load(ctx, s, f.Key[len(setPrefix):]); err == nil { // skip the tombstones of deleted sets
				return true
			}
		}
		*cursor = next
		if next == 0 {
			break
		}
	}
	return false
}
