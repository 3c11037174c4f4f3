package tickets

import (
	"context"
	"strings"

	"github.com/distcache/distcache/wire/store"
)

// searchCount is the number of records that HasSet scans per request.
const searchCount = 1000

// HasSet reports whether s shows any set of ticket keys.
func HasSet(ctx context.Context, s store.Keyspace) (bool, error) {
	for cursor := uint64(0); ; {
		found, next, err := s.Scan(ctx, 0, cursor, searchCount, []byte(setPrefix))
		if err != nil {
			return false, err
		}
		for _, f := range found {
			name, hasPrefix := strings.CutPrefix(f.Key, setPrefix)
			if !hasPrefix {
				continue
			}
			if _, _, err := Load(ctx, s, name); err == nil { // skip the tombstones of deleted sets
				return true, nil
			}
		}
		if cursor = next; cursor == 0 {
			return false, nil
		}
	}
}
