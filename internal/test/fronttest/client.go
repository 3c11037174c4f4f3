package fronttest

import (
	"io"
	"net"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A Client is a test connection that sends and receives raw bytes. Its helper methods fail the test on an error.
type Client struct {
	testing.TB
	net.Conn
}

// Dial connects to addr and closes the connection when the test ends. An address that contains a slash is the path of a
// Unix socket.
func Dial(t testing.TB, addr string) Client {
	t.Helper()
	network := "tcp"
	if strings.Contains(addr, "/") {
		network = "unix"
	}
	nc := testutil.Dial(t, network, addr)
	return Client{t, nc}
}

// Send writes s to the connection, and fails the test on an error.
func (c Client) Send(s string) {
	c.Helper()
	_, err := io.WriteString(c, s)
	testutil.OK(c, err)
}

// Stream sends count copies of chunk, and lets the server read each before it sends the next. The in-memory network
// then allocates no large buffer, which [Allocated] would count. Stream works only in a [testutil.Bubble].
func (c Client) Stream(chunk []byte, count int) error {
	for range count {
		if _, err := c.Write(chunk); err != nil {
			return err
		}
		synctest.Sleep(time.Millisecond)
	}
	return nil
}

// CloseWrite closes the sending side of the connection, so that the server reads EOF.
func (c Client) CloseWrite() { c.Conn.(interface{ CloseWrite() error }).CloseWrite() }

// Want reads exactly len(want) bytes, and fails the test if they differ from want.
func (c Client) Want(want string) {
	c.Helper()
	got := make([]byte, min(len(want), 1<<16)) // large buffers are slow under the race detector
	for len(want) > 0 {
		got = got[:min(len(got), len(want))]
		if n, err := io.ReadFull(c, got); err != nil || string(got) != want[:len(got)] {
			c.Fatalf("got %.200q, %v, want %.200q", got[:n], err, want)
		}
		want = want[len(got):]
	}
}

// Line reads one line and returns it without the trailing CRLF.
func (c Client) Line() string {
	var all []byte
	for b := make([]byte, 1); !strings.HasSuffix(string(all), "\r\n"); all = append(all, b[0]) {
		if _, err := c.Read(b); err != nil {
			c.Errorf("read failed: %v; received so far: %q", err, all)
			return ""
		}
	}
	return string(all[:len(all)-2])
}

// Rest reads until the server closes the connection, and returns the data.
func (c Client) Rest() string {
	c.Helper()
	b, err := io.ReadAll(c)
	if err != nil {
		c.Fatalf("read failed: %v; received so far: %.200q", err, b)
	}
	return string(b)
}

// Allocated returns the total number of heap bytes that the process allocates while f runs.
func Allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
