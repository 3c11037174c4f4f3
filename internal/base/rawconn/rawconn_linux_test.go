package rawconn

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/test/testutil"
)

func listen(t *testing.T) *net.UnixListener {
	t.Helper()
	return testutil.Listen(t, "unix").(*net.UnixListener)
}

func dial(t *testing.T, l net.Listener) *net.UnixConn {
	t.Helper()
	return testutil.Dial(t, "unix", l.Addr().String()).(*net.UnixConn)
}

func TestConn(t *testing.T) {
	l := listen(t)
	client := Of(dial(t, l))
	nc, err := l.Accept()
	testutil.OK(t, err)
	defer nc.Close()
	server := Of(nc)
	if client == nil || server == nil {
		t.Fatal("Of returned nil for a Unix socket")
	}
	if Of(&net.IPConn{}) != nil {
		t.Error("Of wrapped an unsupported connection type")
	}
	payload := bytes.Repeat([]byte("0123456789abcdef"), 1<<19)
	go func() {
		taken := server.WriteNow(payload)
		if taken <= 0 || taken >= len(payload) {
			t.Errorf("WriteNow wrote %d bytes, want a partial write", taken)
		}
		if n, err := server.Write(payload[taken:]); n != len(payload)-taken || err != nil {
			t.Errorf("%d bytes, %v", n, err)
		}
		server.CloseWrite()
	}()
	all, err := io.ReadAll(client)
	if err != nil || !bytes.Equal(all, payload) {
		t.Errorf("%d bytes, %v", len(all), err)
	}
	server.SetReadDeadline(time.Now().Add(-time.Second))
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("past the deadline: %v", err)
	}
	client.Close()
	if _, err := server.Write(payload); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("write to a closed peer: got %v, want EPIPE", err)
	}
	server.Close()
	if _, err := server.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: got %v, want net.ErrClosed", err)
	}
	if n := server.WriteNow(payload); n != 0 {
		t.Errorf("WriteNow wrote %d bytes after Close, want 0", n)
	}
}

func TestSocketOptions(t *testing.T) {
	t.Run("user timeout", testUserTimeout)
	t.Run("no descriptors", testNoDescriptors)
}

// testUserTimeout checks that SetUserTimeout sets the TCP_USER_TIMEOUT socket option, and fails on a closed connection.
func testUserTimeout(t *testing.T) {
	nc := testutil.Dial(t, "tcp", testutil.Listen(t, "tcp").Addr().String())
	c := Of(nc)
	testutil.OK(t, c.SetUserTimeout(1500*time.Millisecond))
	var got int
	var err error
	testutil.OK(t, c.raw.Control(func(fd uintptr) {
		got, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
	}))
	if err != nil || got != 1500 {
		t.Errorf("%d ms, %v", got, err)
	}
	nc.Close()
	if err := c.SetUserTimeout(time.Second); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: got %v, want net.ErrClosed", err)
	}
}

// TestNeverBlocks checks that read and write return EAGAIN even on a descriptor in blocking mode, which a connection's
// File method can cause. Blocking in a raw system call would stall the whole process.
func TestNeverBlocks(t *testing.T) {
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	testutil.OK(t, err)
	defer syscall.Close(fds[0])
	defer syscall.Close(fds[1])
	b := make([]byte, 1<<16)
	if _, err := read(uintptr(fds[0]), b); err != syscall.EAGAIN {
		t.Errorf("read: %v", err)
	}
	for err := syscall.Errno(0); err != syscall.EAGAIN; {
		if _, err = write(uintptr(fds[0]), b); err != 0 && err != syscall.EAGAIN {
			t.Fatalf("write: %v", err)
		}
	}
}

// testNoDescriptors checks that a peer cannot send file descriptors after RefuseDescriptors, if the kernel supports
// SO_PASSRIGHTS.
func testNoDescriptors(t *testing.T) {
	l := listen(t)
	RefuseDescriptors(l)
	raw, err := l.SyscallConn()
	testutil.OK(t, err)
	var on int
	testutil.OK(t, raw.Control(func(fd uintptr) {
		on, err = unix.GetsockoptInt(int(fd), unix.SOL_SOCKET, soPassRights)
	}))
	if err != nil {
		t.Skipf("this kernel has no SO_PASSRIGHTS: %v", err)
	} else if on != 0 {
		t.Error("SO_PASSRIGHTS is still enabled")
	}
	client := dial(t, l)
	if _, _, err := client.WriteMsgUnix([]byte("x"), unix.UnixRights(0), nil); !errors.Is(err, syscall.EPERM) {
		t.Errorf("sending a descriptor: got %v, want EPERM", err)
	}
}

// TestPeerClosed checks that the end of a connection is seen behind unread bytes, and through TLS.
func TestPeerClosed(t *testing.T) {
	for _, l := range []net.Listener{listen(t), testutil.Listen(t, "tcp")} {
		client := testutil.Dial(t, l.Addr().Network(), l.Addr().String())
		plain, err := l.Accept()
		testutil.OK(t, err)
		defer plain.Close()
		_, err = client.Write([]byte("unread"))
		testutil.OK(t, err)
		secure := tls.Server(plain, new(tls.Config))
		if PeerClosed(plain) || PeerClosed(secure) {
			t.Errorf("%s: an open connection is reported as closed", l.Addr().Network())
		}
		client.Close()
		testutil.Eventually(t, "the end is seen", func() bool { return PeerClosed(plain) && PeerClosed(secure) })
	}
}
