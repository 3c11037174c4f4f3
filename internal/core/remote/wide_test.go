package remote

import (
	"context"
	"strings"
	"testing"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestServerWithoutWideRequests checks the results that a caller gets from a server of the second release.
func TestServerWithoutWideRequests(t *testing.T) {
	old := Keyspace(func(_ context.Context, op wire.Op, message []byte) ([]byte, error) {
		switch {
		case op == wire.OpRead:
			return nil, wire.IDRange
		case op == wire.OpScan && message[wire.OnceOverhead] < wire.Databases:
			return wire.AppendName(make([]byte, 8), 0, "k"), nil
		}
		return nil, wire.Corrupt
	})
	ctx, long := t.Context(), strings.Repeat("k", wire.MaxKey+1)
	if err := old.CheckWide(ctx); err != wire.UnknownRequest {
		t.Errorf("CheckWide: %v", err)
	}
	if _, err := old.Commit(ctx, []wire.Part{{Key: []byte(long)}}); err != wire.UnknownRequest {
		t.Errorf("Commit with a long key: %v", err)
	}
	if _, err := old.Read(ctx, []store.Name{{Key: "k"}}, 0); err != wire.IDRange {
		t.Errorf("Read that is not wide: %v, want the server's status", err)
	}
	if found, _, err := old.Scan(ctx, 0, 0, 10, nil); err != nil || len(found) != 1 {
		t.Errorf("Scan = %v, %v; want one key", found, err)
	}
}
