package serve

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestStatusResponseKeepsConnection lets another client take the server over its output buffer limit, after a large
// response was buffered within the limit. Only a further response with data may then close the first connection.
func TestStatusResponseKeepsConnection(t *testing.T) {
	const limit = 1 << 20
	large := strings.Repeat("x", limit/8*5)
	for name, c := range map[string]struct {
		request, response string
		closes            bool
	}{
		"no response":    {"hush last", "", false},
		"terminator":     {"do last", "END\n", false},
		"longest status": {"do last", strings.Repeat("x", maxStatusResponse-1) + "\n", false},
		"data":           {"do last", strings.Repeat("x", maxStatusResponse) + "\n", true},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			lines := newLines()
			cfg := lines.config()
			cfg.Inline, cfg.Limits = true, Limits{MaxUntaken: limit}
			s := newServer(t, cfg)
			client, other := &peer{t, dialPipe(s)}, &peer{t, dialPipe(s)}
			defer client.Close()
			defer other.Close()
			client.send("do first", "do large", c.request, "quit")
			other.send("load other")
			jobs := lines.next(4)
			jobs["first"].complete("first") // This write blocks, so the large response stays in the buffer.
			synctest.Wait()
			jobs["large"].complete(large)
			jobs["other"].complete(large)
			jobs["last"].complete(strings.TrimSuffix(c.response, "\n"))
			want := "first\n" + large + "\n" + c.response
			if c.closes {
				want = ""
			}
			if got, err := io.ReadAll(client); err != nil || string(got) != want {
				t.Errorf("got %d bytes and the error %v, want %d bytes", len(got), err, len(want))
			}
		})
	}
}
