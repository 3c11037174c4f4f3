package testutil

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"
)

// A failureCounter counts the failures of a test instead of reporting them.
type failureCounter struct {
	testing.TB
	failures atomic.Int64
}

func (c *failureCounter) Errorf(string, ...any) { c.failures.Add(1) }

func TestLimitReads(t *testing.T) {
	Bubble(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer ours.Close()
		test := &failureCounter{TB: t}
		nc, b := LimitReads(test, ours), make([]byte, 1)

		for range 3 {
			time.AfterFunc(Timeout-time.Second, func() { _, _ = theirs.Write([]byte("x")) })
			_, err := nc.Read(b)
			OK(t, err)
		}
		OK(t, nc.SetReadDeadline(time.Now().Add(time.Second)))
		if _, err := nc.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) || test.failures.Load() != 0 {
			t.Errorf("at the test's own deadline: got %v and %d failures", err, test.failures.Load())
		}
		OK(t, nc.SetReadDeadline(time.Time{}))
		if _, err := nc.Read(b); !errors.Is(err, os.ErrDeadlineExceeded) || test.failures.Load() != 1 {
			t.Errorf("without data: got %v and %d failures", err, test.failures.Load())
		}
	})
}
