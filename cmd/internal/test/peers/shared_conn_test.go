package main

import (
	"bufio"
	"io"
	"net"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestSharedWritesWaitForDisks checks that concurrent writes are in flight together, share each WAITAOF, and complete
// only when the master and a replica have them.
func TestSharedWritesWaitForDisks(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		conn := share(&plain{protocol: durableRedis, conn: ours, in: bufio.NewReader(ours)}, 2)
		defer conn.stop()
		expire := fronttest.Command("EXPIRE", "key", "1")
		results := make(chan error, 2)
		for range 2 {
			go func() {
				results <- conn.write([]byte(expire), func(r *bufio.Reader) error { return expect(r, ":1") })
			}()
		}
		for _, step := range []struct{ request, response string }{
			{expire + expire, ":1\r\n:1\r\n"},
			{waitAOF, "*2\r\n:1\r\n:0\r\n"},
			{waitAOF, "*2\r\n:1\r\n:1\r\n"},
		} {
			request := make([]byte, len(step.request))
			_, err := io.ReadFull(theirs, request)
			testutil.OK(t, err)
			if string(request) != step.request || len(results) > 0 {
				t.Errorf("got %q after %d completed writes, want %q after none", request, len(results), step.request)
			}
			_, err = io.WriteString(theirs, step.response)
			testutil.OK(t, err)
		}
		testutil.OK(t, <-results)
		testutil.OK(t, <-results)
	})
}
