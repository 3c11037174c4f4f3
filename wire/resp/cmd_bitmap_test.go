package resp_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/wire/resp"
)

// TestUnchangedBitmapDisturbsNobody checks which writes abort a WATCH and invalidate a client's cache, as in Redis.
func TestUnchangedBitmapDisturbsNobody(t *testing.T) {
	_, addr := start(t, resp.Config{})
	for line, changes := range map[string]bool{
		"SETBIT k 1 1": false, "SETBIT k 0 0": false, "BITFIELD k SET u8 0 97": false,
		"BITFIELD k INCRBY u8 0 0": false, "BITFIELD k OVERFLOW FAIL INCRBY u8 0 250": false,
		"SETBIT k 0 1": true, "SETBIT k 24 0": true, "BITFIELD k SET u8 80 0": true,
		"BITFIELD k SET u8 0 1 SET u8 0 97": true, "BITFIELD k OVERFLOW FAIL INCRBY u8 80 256": true,
	} {
		writer := dialPush(t, addr, "MSET k abc marker 1")
		watcher := dialPush(t, addr, "WATCH k", "MULTI", "ECHO committed")
		cache := dialPush(t, addr, "HELLO 3", "CLIENT TRACKING ON", "MGET k marker")
		writer.prepare(line, "DEL marker")
		if got := watcher.ask("EXEC"); strings.Contains(got, "committed") == changes {
			t.Errorf("after %s, EXEC returns %q", line, got)
		}
		if got := cache.next(); slices.Contains(strings.Fields(got), "k") != changes {
			t.Errorf("after %s, the first invalidation is %q", line, got)
		}
	}
}
