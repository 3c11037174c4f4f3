package client

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestCloseDropsUnsentBytes checks that the kernel does not deliver requests after they have failed.
func TestCloseDropsUnsentBytes(t *testing.T) {
	testutil.Large(t)
	testutil.NeedsLinux(t, "the number of unacknowledged bytes")
	l := testutil.Listen(t, "tcp")
	nc := testutil.Dial(t, "tcp", l.Addr().String())
	server, err := l.Accept()
	testutil.OK(t, err)
	defer server.Close()
	sent := 0
	for raw, b := rawconn.Of(nc), make([]byte, 1<<20); ; { // The server does not read, so the kernel's buffers fill.
		n := raw.WriteNow(b)
		if sent += n; n == 0 {
			break
		}
	}

	NewConn(nc, ConnConfig{}).Close()
	received, err := io.Copy(io.Discard, server)
	if int(received) == sent || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the server got %d of %d bytes and %v, want fewer bytes and a reset", received, sent, err)
	}
}
