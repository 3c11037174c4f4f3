package fronttest

import (
	"errors"
	"io"
	"runtime"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// Idle checks that idle connections use at most 64 KiB of memory each, and that the server enforces its connection
// limit. It opens 1,000 connections (up to 10,000 in "make soak"), and sends one request on half of them. The limit is
// one higher, so the server must accept one more connection and refuse the next.
//
// The callback start starts a server with the given connection limit. It returns the server's address and a function
// that counts refused connections. The callback ask sends one request and reads the response.
func Idle(t *testing.T, start func(maxConns int) (addr string, refused func() uint64), ask func(Client)) {
	var files syscall.Rlimit
	testutil.OK(t, syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	n := int(min(uint64(testutil.Times(1000, 10000)), uint64(files.Cur)/2-100))
	addr, refused := start(n + 1)
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	for i := range n {
		if c := Dial(t, addr); i%2 == 0 {
			ask(c)
		}
	}
	ask(Dial(t, addr))
	runtime.GC()
	runtime.ReadMemStats(&after)
	each := int(after.Sys-before.Sys) / n
	t.Logf("%d connections, %d bytes per connection including the client side", n, each)
	if each > 64<<10 {
		t.Errorf("got %d bytes of memory per connection, want at most 64 KiB", each)
	}
	if _, err := Dial(t, addr).Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("connection over the limit: got %v, want EOF or a reset", err)
	}
	if refused() != 1 {
		t.Errorf("got %d refused connections, want 1", refused())
	}
}
