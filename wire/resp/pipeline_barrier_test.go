package resp_test

import (
	"crypto/sha1"
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// scriptLoad returns a SCRIPT LOAD of text, its reply, and the script's digest.
func scriptLoad(text string) (request, reply, sum string) {
	sum = fmt.Sprintf("%x", sha1.Sum([]byte(text)))
	return command("SCRIPT", "LOAD", text), "$40\r\n" + sum + "\r\n", sum
}

// TestCachedScriptLoadEndsNoGroup checks that calls of a script share commits although each follows a SCRIPT LOAD.
func TestCachedScriptLoadEndsNoGroup(t *testing.T) {
	const calls = 100
	for name, padding := range map[string]int{"short": 0, "long enough to reserve memory": 1000} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s := fronttest.NewRemote(t)
			c := serveInBubble(t, s)()
			load, loaded, sum := scriptLoad("return redis.call('INCR', KEYS[1])" + strings.Repeat(" ", padding))
			var pipeline, want string
			for i := range calls {
				pipeline += load + command("EVALSHA", sum, "1", "n")
				want += loaded + fmt.Sprintf(":%d\r\n", i+1)
			}
			go c.Write([]byte(pipeline))
			c.Want(want)
			if n := s.Requests.Load(); n > calls/10 {
				t.Errorf("got %d store requests, want at most %d", n, calls/10)
			}
		})
	}
}

// TestScriptCacheChangesInOrder checks that SCRIPT LOAD and SCRIPT FLUSH do not affect earlier commands that are still
// queued.
func TestScriptCacheChangesInOrder(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const slowWrite, noScript = "INCR n\r\n", "-NOSCRIPT No matching script. Please use EVAL.\r\n"
		c := serveInBubble(t, fronttest.NewRemote(t))()
		load, loaded, sum := scriptLoad("return 7")
		call := command("EVALSHA", sum, "0")
		c.Send(slowWrite + call + load + slowWrite + call + "SCRIPT FLUSH\r\n" + call)
		c.Want(":1\r\n" + noScript + loaded + ":2\r\n:7\r\n+OK\r\n" + noScript)
	})
}
