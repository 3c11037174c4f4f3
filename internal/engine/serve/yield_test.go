package serve

import (
	"net"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// An endlessConn is a connection that supplies an endless stream of requests and discards all responses.
type endlessConn struct {
	net.Conn
	request   []byte
	remaining int // bytes of the current request that have not been read yet
	read      *atomic.Int64
}

func (c *endlessConn) Read(p []byte) (n int, err error) {
	for n < len(p) {
		from := len(c.request) - c.remaining
		k := copy(p[n:], c.request[from:])
		n += k
		if c.remaining -= k; c.remaining == 0 {
			c.remaining = len(c.request)
		}
	}
	c.read.Add(int64(n))
	return n, nil
}

func (c *endlessConn) Write(p []byte) (int, error) { return len(p), nil }

// TestFloodingConnectionYields checks that a connection that always has input yields the CPU regularly, instead of
// running until the scheduler preempts it.
func TestFloodingConnectionYields(t *testing.T) {
	testutil.LargeButRaced(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	s, err := New(newLines().config())
	testutil.OK(t, err)
	ours, theirs := net.Pipe()
	defer ours.Close()
	var read atomic.Int64
	request := []byte("say something\n")
	done := make(chan error)
	go func() {
		done <- s.ServeConn(&endlessConn{Conn: theirs, request: request, remaining: len(request), read: &read})
	}()
	for read.Load() == 0 {
		runtime.Gosched()
	}
	before := read.Load()
	const turns = 1000
	for range turns {
		runtime.Gosched()
	}
	// The connection should yield the CPU after every yieldInterval requests. Allow twice that many requests per
	// runtime.Gosched call above, plus a margin for input that was read ahead.
	if requests := (read.Load() - before) / int64(len(request)); requests > 2*turns*yieldInterval+1<<16 {
		t.Errorf("the connection read %d requests in %d scheduler rounds: it does not yield", requests, turns)
	}
	s.abort()
	<-done
}
