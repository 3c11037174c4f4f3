package remote

import (
	"context"
	"testing"

	"github.com/distcache/distcache/wire"
)

// TestMovedOnOlderServer checks that Commit omits the hint Part.Moved if the server does not know it.
func TestMovedOnOlderServer(t *testing.T) {
	older := Keyspace(func(_ context.Context, _ wire.Op, message []byte) ([]byte, error) {
		if wire.Do(message[wire.OnceOverhead]) > wire.DoEmpty {
			return nil, wire.Corrupt
		}
		return make([]byte, 8), nil
	})
	parts := []wire.Part{{Do: wire.DoErase, Key: []byte("k"), Moved: true}}
	if _, err := older.Commit(t.Context(), parts); err != nil || !parts[0].Moved {
		t.Errorf("Commit: %v; the caller's part has kept the hint: %v", err, parts[0].Moved)
	}
	if _, err := older.Commit(t.Context(), []wire.Part{{Do: wire.DoPublish}}); err != wire.UnknownRequest {
		t.Errorf("Commit of a message: %v", err)
	}
}
