package resp_test

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

const slowScript = "return(redis.call('INCR',KEYS[1]))"

var slowDigest = fmt.Sprintf("%x", sha1.Sum([]byte(slowScript)))

// slowCommands returns the commands in the slow log, oldest first.
func (c replyClient) slowCommands() (commands []any) {
	c.Helper()
	for _, entry := range slices.Backward(c.do("SLOWLOG", "GET", "-1").([]any)) {
		commands = append(commands, entry.([]any)[3])
	}
	return commands
}

// pipeline sends the semicolon-separated commands at once, and discards their replies.
func (c replyClient) pipeline(commands string) {
	c.Helper()
	var request strings.Builder
	for line := range strings.SplitSeq(commands, ";") {
		request.WriteString(command(strings.Fields(line)...))
	}
	c.Send(request.String())
	for range strings.Count(commands, ";") + 1 {
		pushClient(c).next()
	}
}

// dialSlowDisk connects to a server in a bubble whose store takes 1 ms for a read, and writeDelay more for a write.
func dialSlowDisk(t *testing.T, writeDelay time.Duration) replyClient {
	s := fronttest.NewRemote(t)
	s.Before = func(write bool) error {
		if write {
			time.Sleep(writeDelay)
		}
		return nil
	}
	return replyClient{serveInBubble(t, s)()}
}

func TestSlowLogEntry(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := dialSlowDisk(t, 20*time.Millisecond)
		c.pipeline("CLIENT SETNAME shop; SET k secret")
		want := fmt.Sprintf("*1\r\n*6\r\n:0\r\n:%d\r\n:21000\r\n*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$6\r\n(db 0)\r\n"+
			"$%d\r\n%s\r\n$4\r\nshop\r\n", time.Now().Unix(), len(c.LocalAddr().String()), c.LocalAddr())
		for _, hello := range []string{"HELLO 2", "HELLO 3"} {
			c.pipeline(hello)
			c.Send("SLOWLOG GET\r\n")
			c.Want(want)
		}
	})
}

func TestWhatTheSlowLogLists(t *testing.T) {
	const eval, logAll = "EVAL " + slowScript + " 1 n secret", "CONFIG SET slowlog-log-slower-than 0;"
	for _, test := range []struct{ name, commands, want string }{
		{"fast", "GET k; PING; HGETALL h", ""},
		{"read", "CONFIG SET slowlog-log-slower-than 1000; GET k", "[GET k (db 0)]"},
		{"subcommand", "XGROUP CREATE s secret $ MKSTREAM", "[XGROUP CREATE s (db 0)]"},
		{"script", eval, "[EVAL " + slowDigest + " n (db 0)]"},
		{"digest", "SCRIPT LOAD " + slowScript + "; EVALSHA " + slowDigest + " 1 k",
			"[EVALSHA " + slowDigest + " k (db 0)]"},
		{"unknown digest", logAll + "EVALSHA " + slowDigest + " 0", "[EVALSHA]"},
		{"transaction", "MULTI; SET k v;" + eval + "; EXEC", "[EXEC " + slowDigest + " k (db 0)]"},
		{"other database", "SELECT 3; MSET a secret b secret", "[MSET a (db 3)]"},
		{"transaction that selects", "MULTI; PING; SELECT 2; SET k v; SELECT 4; EXEC", "[EXEC k (db 2)]"},
		{"no key", "SELECT 3;" + logAll + "KEYS secret*", "[KEYS (db 3)]"},
		{"cookie", "SET sess:0123456789abcdefghij:cart.v2 v", "[SET sess:01234567...:cart.v2 (db 0)]"},
		{"short part", "SET sess:0123456789abcdefghi v", "[SET sess:0123456789abcdefghi (db 0)]"},
		{"control characters", "SET \x1b[2J\u009b\xff v", `[SET \x1b[2J\u009b\xff (db 0)]`},
		{"long key", "SET " + strings.Repeat("abc:", 50) + " v",
			"[SET " + strings.Repeat("abc:", 32) + "... (db 0)]"},
		{"pipeline", eval + strings.Repeat("; GET k", 200), "[EVAL " + slowDigest + " n (db 0)] [GET k (db 0)]"},
		{"separate delays", "SET k v; CLIENT ID; SET l w", "[SET k (db 0)] [SET l (db 0)]"},
		{"blocked", "BLPOP l 5; GET k; XREAD BLOCK 5000 STREAMS s $", ""},
		{"slow pop", "RPUSH l a; BLPOP l 5", "[RPUSH l (db 0)] [BLPOP l (db 0)]"},
		{"all", logAll + "PING; PING; AUTH secret; secret; SELECT 1", "[PING] [PING] [AUTH] [SELECT]"},
		{"off", "CONFIG SET slowlog-log-slower-than -1; SET k v", ""},
		{"highest threshold", "CONFIG SET slowlog-log-slower-than 9223372036854775807; SET k v", ""},
		{"full", "CONFIG SET slowlog-max-len 2; SET k 1; INCR k; DEL k", "[INCR k (db 0)] [DEL k (db 0)]"},
		{"shortened", "SET k 1; INCR k; CONFIG SET slowlog-max-len 1", "[INCR k (db 0)]"},
		{"no room", "CONFIG SET slowlog-max-len 0; SET k v", ""},
		{"reset", "SET k v; SLOWLOG RESET; DEL k", "[DEL k (db 0)]"},
	} {
		testutil.RunBubble(t, test.name, func(t *testing.T) {
			c := dialSlowDisk(t, 20*time.Millisecond)
			c.pipeline(test.commands)
			c.check("SLOWLOG GET", c.slowCommands(), "["+test.want+"]")
		})
	}
}

func TestSlowLogListsATimeout(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := dialSlowDisk(t, 10*time.Second)
		c.pipeline("EVAL " + slowScript + " 1 k")
		synctest.Sleep(time.Minute) // The late result must not add a second entry.
		c.check("SLOWLOG GET", c.slowCommands(), "[[EVAL "+slowDigest+" k (db 0)]]")
	})
}

func TestSlowLogListsAForwardedCommand(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		r := newForwardingRig(t, forwardingProxy)
		c := replyClient(r.dial("SLOWLOG RESET", "CONFIG SET slowlog-log-slower-than 0"))
		before := r.forwarded()
		c.do("EVAL", slowScript, "1", "k")
		if r.forwarded() == before {
			t.Error("the script was not forwarded")
		}
		c.check("SLOWLOG GET", c.slowCommands(), "[[EVAL "+slowDigest+" k (db 0)]]")
	})
}

func TestSlowLogArguments(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c := dialSlowDisk(t, 20*time.Millisecond)
		for range 130 {
			c.do("SET", "k", "v")
		}
		for count, want := range map[string]int{"": 10, "0": 0, "3": 3, "-1": 128, "9223372036854775807": 128} {
			if got := c.do(strings.Fields("SLOWLOG GET " + count)...).([]any); len(got) != want {
				t.Errorf("SLOWLOG GET %s returned %d entries, want %d", count, len(got), want)
			}
		}
		for line, want := range map[string]string{
			"SLOWLOG LEN":                           ":128",
			"SLOWLOG GET -2":                        "-ERR count should be",
			"SLOWLOG GET x":                         "-ERR count should be",
			"SLOWLOG GET 1 2":                       "-ERR unknown subcommand or wrong number",
			"CONFIG SET slowlog-max-len -1":         "between 0 and",
			"CONFIG SET slowlog-max-len x":          "couldn't be parsed",
			"CONFIG SET slowlog-max-len 10001":      "-LIMIT",
			"CONFIG SET slowlog-log-slower-than -2": "between -1 and",
		} {
			c.Send(line + "\r\n")
			if got := c.Line(); !strings.Contains(got, want) {
				t.Errorf("%s: got %q, want %q", line, got, want)
			}
		}
		c.check("CONFIG GET", c.do("CONFIG", "GET", "slowlog-*"), "[slowlog-log-slower-than 10000 slowlog-max-len 128]")
	})
}
