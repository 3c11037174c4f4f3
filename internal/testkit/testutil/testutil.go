// Package testutil is what tests of several packages share: waiting for what must come to be, files to compare with,
// listeners and servers that end with the test, and daemons that run inside it. It imports nothing of ours but wire and
// memnet, so that any package's tests can use it.
package testutil

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/memnet"
	"github.com/distcache/distcache/wire"
)

// Patience is how long a test waits for something that must come to be. Nothing is asserted on it.
const Timeout = 90 * time.Second

// Times is how often a test repeats what goes wrong by chance: short in "make test", long in "make soak", which sets
// DISTCACHE_LONG.
func Times(short, long int) int {
	if os.Getenv("DISTCACHE_LONG") != "" {
		return long
	}
	return short
}

// Large skips a test of large values or long work under -short. The race detector makes such a test ten times as slow:
// "make test" watches the front ends with it and -short, and runs all their tests without it.
func Large(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("large values or long work")
	}
}

// Until waits until f returns nil, and fails the test with f's last error when it does not.
func Until(t testing.TB, f func() error) {
	t.Helper()
	for began := time.Now(); ; {
		err := f()
		if err == nil {
			return
		}
		waited := time.Since(began)
		if waited > Timeout {
			t.Fatalf("not after %v: %v", Timeout, err)
		}
		time.Sleep(min(max(waited/20, 2*time.Millisecond), 50*time.Millisecond)) // f takes others' processor time
	}
}

// Eventually waits until ok is true, and fails the test with what was waited for when it does not become so.
func Eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	Until(t, func() error {
		if ok() {
			return nil
		}
		return errors.New(what)
	})
}

// Returns fails the test if f does not return.
func Returns(t testing.TB, what string, f func()) {
	t.Helper()
	returned := make(chan struct{})
	go func() {
		defer close(returned)
		f()
	}()
	select {
	case <-returned:
	case <-time.After(Timeout):
		t.Fatalf("%s: no end after %v", what, Timeout)
	}
}

// Ended waits until a process that is no child of this one is gone.
func Ended(t testing.TB, pid int) {
	t.Helper()
	Eventually(t, fmt.Sprintf("process %d has ended", pid), func() bool {
		stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return errors.Is(err, fs.ErrNotExist) || err == nil && strings.Contains(string(stat), ") Z ")
	})
}

var update = flag.Bool("update", false, "write the golden files anew")

// Golden holds what people read against a file in testdata.
func Golden(t testing.TB, name, got string) {
	t.Helper()
	path := filepath.Join("testdata", name)
	if *update {
		OK(t, os.WriteFile(path, []byte(got), 0o644))
	}
	want, err := os.ReadFile(path)
	OK(t, err)
	if got != string(want) {
		t.Errorf("got\n%s\nwant, as %s has it (go test -update writes it anew),\n%s", got, path, want)
	}
}

// Address parses an address.
func Address(t testing.TB, text string) wire.Address {
	t.Helper()
	a, err := wire.ParseAddress(text)
	OK(t, err)
	return a
}

// ShortDir is a directory whose path leaves room for that of a socket in it.
func ShortDir(t testing.TB) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "dc")
	OK(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

// Listen listens at an address until the test ends; for "unix" and "tcp" alone, at a new socket or a free port. In a
// [Bubble] it listens on a free port of the in-memory network instead.
func Listen(t testing.TB, network string, at ...string) net.Listener {
	t.Helper()
	if memory, ok := NetworkOf(t).(*memnet.Network); ok {
		l, err := memory.Listen("127.0.0.1:0")
		OK(t, err)
		t.Cleanup(func() { l.Close() })
		return l
	}
	switch {
	case len(at) > 0:
	case network == "unix":
		at = []string{filepath.Join(ShortDir(t), "s")}
	default:
		at = []string{"127.0.0.1:0"}
	}
	l, err := net.Listen(network, at[0])
	OK(t, err)
	t.Cleanup(func() { l.Close() })
	return l
}

// Dial connects to an address of [Listen] until the test ends. The connection's deadline is [Patience].
func Dial(t testing.TB, network, address string) net.Conn {
	t.Helper()
	dial := new(net.Dialer).DialContext
	if memory, ok := NetworkOf(t).(*memnet.Network); ok {
		dial = memory.DialContext
	}
	nc, err := dial(context.Background(), network, address)
	OK(t, err)
	nc.SetDeadline(time.Now().Add(Timeout))
	t.Cleanup(func() { nc.Close() })
	return nc
}

// Serve has a server serve a listener until the test ends, or until it is closed.
func Serve(t testing.TB, l net.Listener, s interface {
	Serve(net.Listener) error
	Close() error
}) {
	t.Helper()
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		s.Close()
		if err := <-served; err != nil && !errors.Is(err, net.ErrClosed) { // it had ended before Serve was called
			t.Errorf("Serve: %v", err)
		}
	})
}

// At is the address that a listener is at.
func At(t testing.TB, l net.Listener) wire.Address {
	t.Helper()
	if a := l.Addr(); a.Network() == "unix" {
		return Address(t, "UNIX:"+a.String())
	}
	return Address(t, "IP:"+l.Addr().String())
}

// CopyFile copies a file, which only its owner may read then.
func CopyFile(t testing.TB, from, to string) {
	t.Helper()
	src, err := os.Open(from)
	OK(t, err)
	defer src.Close()
	dst, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	OK(t, err)
	_, err = io.Copy(dst, src) // in the kernel: the race detector takes its time with a buffer
	OK(t, errors.Join(err, dst.Close()))
}

// Damage changes a bit of some bytes wherever they are in a file, as a disk may. The file may be in use.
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
		t.Fatalf("%s does not have it", path)
	}
}

// A Buffer takes what is written, and may be read while more is.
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

// String is what has been written.
func (b *Buffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.b.String()
}

// OK ends the test if there is an error.
func OK(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
