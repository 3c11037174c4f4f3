package resp_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
)

// TestUnchangedBitmapDisturbsNobody checks which writes abort a WATCH and invalidate a client's cache, as in Redis.
func TestUnchangedBitmapDisturbsNobody(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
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
	})
}

func TestUnchangedSetBitReturnsTheBit(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		_, addr := start(t, resp.Config{})
		c := fronttest.Dial(t, addr)
		c.Send("SET k a\r\nSETBIT k 0 0\r\nSETBIT k 1 1\r\nGET k\r\n")
		c.Want("+OK\r\n:0\r\n:1\r\n$1\r\na\r\n")
	})
}

// TestUnchangedBitsKeepOtherNotifications alternates between two bitmaps more often than a commit can have
// notifications.
func TestUnchangedBitsKeepOtherNotifications(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const script = `for i = 1, 5000 do
		redis.call('SETBIT', KEYS[1], 0, 1)
		redis.call('BITFIELD', KEYS[2], 'SET', 'u1', 0, 1)
	end
	return redis.call('LPUSH', KEYS[3], 'job')`
		_, addr := start(t, resp.Config{})
		dialPush(t, addr, "SETBIT day 0 1", "SETBIT month 0 1", "CONFIG SET notify-keyspace-events KEA")
		worker := dialPush(t, addr, "SUBSCRIBE __keyspace@0__:jobs")
		c := fronttest.Dial(t, addr)
		c.Send(command("EVAL", script, "3", "day", "month", "jobs"))
		c.Want(":1\r\n")
		if got := worker.next(); !strings.Contains(got, "lpush") {
			t.Errorf("got the notification %q, want lpush", got)
		}
	})
}
