package fronttest

import (
	"io"
	"net"
	"runtime"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A Client speaks raw bytes.
type Client struct {
	testing.TB
	net.Conn
}

// Dial connects to a server until the test ends. An address with a slash is a unix socket.
func Dial(t testing.TB, addr string) Client {
	t.Helper()
	network := "tcp"
	if strings.Contains(addr, "/") {
		network = "unix"
	}
	nc := testutil.Dial(t, network, addr)
	return Client{t, nc}
}

// Send sends bytes.
func (c Client) Send(s string) {
	c.Helper()
	_, err := io.WriteString(c, s)
	testutil.OK(c, err)
}

// CloseWrite says that nothing more will be sent.
func (c Client) CloseWrite() { c.Conn.(interface{ CloseWrite() error }).CloseWrite() }

// Want reads what must come next, and no more.
func (c Client) Want(want string) {
	c.Helper()
	got := make([]byte, min(len(want), 1<<16)) // the race detector takes its time with large ones
	for len(want) > 0 {
		got = got[:min(len(got), len(want))]
		if n, err := io.ReadFull(c, got); err != nil || string(got) != want[:len(got)] {
			c.Fatalf("got %.200q, %v, want %.200q", got[:n], err, want)
		}
		want = want[len(got):]
	}
}

// Line reads a line.
func (c Client) Line() string {
	var all []byte
	for b := make([]byte, 1); !strings.HasSuffix(string(all), "\r\n"); all = append(all, b[0]) {
		if _, err := c.Read(b); err != nil {
			c.Errorf("%v after %q", err, all)
			return ""
		}
	}
	return string(all[:len(all)-2])
}

// Rest is all that comes until the server closes the connection.
func (c Client) Rest() string {
	c.Helper()
	b, err := io.ReadAll(c)
	if err != nil {
		c.Fatalf("%v, after %.200q", err, b)
	}
	return string(b)
}

// Allocated is how many bytes of memory are taken while f runs, in all.
func Allocated(f func()) uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc
}
