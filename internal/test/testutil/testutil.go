// Package testutil has helpers that the tests of several packages share: polling for a condition, golden files,
// listeners and servers that close when the test ends, in-process daemons, and faulty disks. From this module it
// imports only wire, system, memnet, realclock and seccomp, so that the tests of any package can use it.
package testutil

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/wire"
)

// Timeout is how long a test waits for an expected event before it fails. It only guards against hangs: no test uses it
// to measure speed.
const Timeout = 90 * time.Second

// Times returns how often to repeat a test that finds bugs only by chance. It normally returns the first argument. If
// DISTCACHE_LONG is set, as in "make soak", it returns the second.
func Times(short, long int) int {
	if os.Getenv("DISTCACHE_LONG") != "" {
		return long
	}
	return short
}

// Until polls f until it returns nil. After [Timeout] it fails the test with the last error from f.
func Until(t testing.TB, f func() error) {
	t.Helper()
	realclock.Check(t)
	for began := time.Now(); ; {
		err := f()
		if err == nil {
			return
		}
		waited := time.Since(began)
		if waited > Timeout {
			t.Fatalf("condition not met after %v: %v", Timeout, err)
		}
		// Back off, because polling takes CPU time from the code under test.
		time.Sleep(min(max(waited/20, 2*time.Millisecond), 50*time.Millisecond))
	}
}

// Eventually polls the function ok until it returns true. After [Timeout] it fails the test. The string argument
// describes the awaited condition in the failure message.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	Until(t, func() error {
		if ok() {
			return nil
		}
		return errors.New(what)
	})
}

// Returns calls f, and fails the test if f does not return within [Timeout]. The string argument names the call in the
// failure message.
func Returns(t testing.TB, what string, f func()) {
	t.Helper()
	realclock.Check(t)
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		f()
	}()
	select {
	case <-returned:
	case <-time.After(Timeout):
		t.Fatalf("%s: did not return within %v", what, Timeout)
	}
}

// Ended waits until the process pid has exited. The process need not be a child of the test.
func Ended(t testing.TB, pid int) {
	t.Helper()
	Eventually(t, fmt.Sprintf("process %d has exited", pid), func() bool {
		// On Linux, a zombie counts too, because a container may have no init process that reaps it.
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) || strings.Contains(string(stat), ") Z ")
	})
}

var update = flag.Bool("update", false, "rewrite the golden files")

// Golden compares got with the golden file testdata/name. With the flag -update it rewrites the file first.
func Golden(t testing.TB, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		OK(t, os.WriteFile(path, []byte(got), 0o644))
	}
	want, err := os.ReadFile(path)
	OK(t, err)
	if got != string(want) {
		t.Errorf("got\n%s\nwant (from %s; run go test -update to rewrite it)\n%s", got, path, want)
	}
}

// Address parses text as a [wire.Address], and fails the test on an error.
func Address(t testing.TB, text string) wire.Address {
	t.Helper()
	a, err := wire.ParseAddress(text)
	OK(t, err)
	return a
}

// ShortDir returns a temporary directory whose path is short enough for a Unix socket inside it. The directory is
// removed when the test ends.
func ShortDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "dc")
	OK(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// Listen listens on the given address until the test ends. Without an address it uses a new Unix socket or a free
// loopback port, depending on network. In a [Bubble] it listens on the in-memory network.
func Listen(t testing.TB, network string, at ...string) net.Listener {
	t.Helper()
	realclock.Check(t)
	switch {
	case len(at) > 0:
	case network == "unix":
		at = []string{filepath.Join(ShortDir(t), "s")}
	default:
		at = []string{"127.0.0.1:0"}
	}
	l, err := system.Current().Listen(context.Background(), network, at[0])
	OK(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// Dial connects to an address from [Listen], and closes the connection when the test ends. The connection's deadline is
// [Timeout] from now.
func Dial(t testing.TB, network, address string) net.Conn {
	t.Helper()
	realclock.Check(t)
	nc, err := system.Current().Dial(context.Background(), network, address)
	OK(t, err)
	nc.SetDeadline(time.Now().Add(Timeout))
	t.Cleanup(func() { nc.Close() })
	return nc
}

// Serve runs s.Serve(l) in a new goroutine. When the test ends, it closes s and fails the test if Serve returned an
// unexpected error.
func Serve(t testing.TB, l net.Listener, s interface {
	Serve(net.Listener) error
	Close() error
}) {
	t.Helper()
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Close()
		// Serve returns net.ErrClosed if the server was closed before Serve started.
		if err := <-served; err != nil && !errors.Is(err, net.ErrClosed) {
			t.Errorf("Serve: %v", err)
		}
	})
}

// At returns the address of l as a [wire.Address].
func At(t testing.TB, l net.Listener) wire.Address {
	t.Helper()
	if a := l.Addr(); a.Network() == "unix" {
		return Address(t, "UNIX:"+a.String())
	}
	return Address(t, "IP:"+l.Addr().String())
}

// CopyFile copies a file. If the destination does not exist, it is created with mode 0600.
func CopyFile(t testing.TB, from, to string) {
	t.Helper()
	src, err := os.Open(from)
	OK(t, err)
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	OK(t, err)
	// io.Copy copies in the kernel. Copying through a buffer is slow under the race detector.
	_, err = io.Copy(dst, src)
	OK(t, errors.Join(err, dst.Close()))
}

// Damage simulates disk corruption by flipping one bit in every occurrence of pattern in the file at path. The file may
// be in use. Damage fails the test if the file does not contain pattern.
func Damage(t testing.TB, path string, pattern []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	OK(t, err)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	OK(t, err)
	defer f.Close()
	found := false
	for at := 0; ; at++ {
		i := bytes.Index(b[at:], pattern)
		if i < 0 {
			break
		}
		found, at = true, at+i
		_, err := f.WriteAt([]byte{pattern[0] ^ 4}, int64(at))
		OK(t, err)
	}
	if !found {
		t.Fatalf("%s does not contain %.50q", path, pattern)
	}
}

// A Buffer is a byte buffer that is safe for concurrent reads and writes.
type Buffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

// Write implements io.Writer.
func (b *Buffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.Write(p)
}

// String returns everything written so far.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// OK fails the test immediately if err is not nil.
func OK(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
