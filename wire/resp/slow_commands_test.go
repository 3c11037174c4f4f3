package resp_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// startWithLargeValues starts a server with the given request timeout, and returns a connected client. The store holds
// three large values:
//
//   - "l" is a list of 60,000 copies of "a".
//   - "wa" is a large hash, which the SORT pattern "w*" looks up for each element of "l".
//   - "s" is a 3 MB string.
func startWithLargeValues(t *testing.T, timeout time.Duration) fronttest.Client {
	m := store.NewMemory(0)
	t.Cleanup(func() { m.Close() })
	cfg := resp.Config{Store: m}
	_, addr := start(t, cfg) // Fill the store through a separate server, to which the timeout does not apply.
	p := fronttest.Dial(t, addr)
	list, hash := []string{"RPUSH", "l"}, []string{"HSET", "wa"}
	for i := range 30000 {
		list, hash = append(list, "a", "a"), append(hash, strconv.Itoa(i), "v")
	}
	p.Send(command(list...) + command(hash...) + command("SETRANGE", "s", "3000000", "v"))
	p.Want(":60000\r\n:30000\r\n:3000001\r\n")
	cfg.RequestTimeout = timeout
	_, addr = start(t, cfg)
	return fronttest.Dial(t, addr)
}

// TestSlowCommandsTimeOut checks that commands that read the same large value thousands of times are stopped by the
// request timeout.
func TestSlowCommandsTimeOut(t *testing.T) {
	testutil.Large(t)
	p := startWithLargeValues(t, 100*time.Millisecond)
	for _, ask := range []string{
		command(strings.Fields("SORT l ALPHA BY w*->f" + strings.Repeat(" GET w*->f", 2))...),
		command(strings.Fields("BITOP XOR t" + strings.Repeat(" s", 5000))...),
		command("MULTI") + strings.Repeat(command("LPOS", "l", "b"), 5000) + command("EXEC"),
	} {
		p.Send(ask)
		line := p.Line()
		for strings.HasPrefix(line, "+") { // Skip the replies to MULTI and to the queued commands.
			line = p.Line()
		}
		// The reply is UNAVAILABLE if the command has noticed its timeout in time to say that it changed nothing.
		if line += "\r\n"; line != outcomeUnknown && line != notExecuted {
			t.Errorf("%.40q: got reply %q, want a timeout error", ask, line)
		}
	}
}

// TestSortExceedsReplyLimit checks that SORT is rejected if its BY or GET patterns expand to more data than a reply may
// hold.
func TestSortExceedsReplyLimit(t *testing.T) {
	testutil.Large(t)
	p := startWithLargeValues(t, testutil.Timeout)
	p.Send(command(strings.Fields("SORT l BY none"+strings.Repeat(" GET #", 400))...) +
		command("SORT", "l", "BY", strings.Repeat("w", 1000)+"*") +
		command(strings.Fields("SORT l BY none LIMIT 0 1 GET #")...))
	p.Want(strings.Repeat("-LIMIT the answer would be too large: ask for fewer keys at a time\r\n", 2) +
		"*1\r\n$1\r\na\r\n")
}
