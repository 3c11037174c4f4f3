package peernet

import (
	"errors"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/base/rawconn"
)

// progressChecks is how many times per timeout a blocked progressConn checks for progress.
const progressChecks = 8

// A progressConn is an outgoing connection whose deadlines restart whenever the peer has received more bytes.
//
// hashicorp/raft gives each request a fixed time. On a slow link, it would time out and resend the same large request
// forever. The read deadline is renewed too, because a request may still be in the kernel's send buffer when the wait
// for its response begins. A progressConn must be beneath TLS, which cannot continue a write after a timeout.
type progressConn struct {
	net.Conn
	written atomic.Int64

	mu          sync.Mutex
	read, write renewableDeadline
	// delivered is how many bytes the peer had received at the time checked. Finding that out takes a system call, so
	// it is done only while a read or write is blocked.
	delivered  int64
	checked    time.Time
	progressed time.Time // progressed is when a check last found that delivered had changed.
}

// A renewableDeadline is the deadline of one direction of a progressConn.
type renewableDeadline struct {
	apply   func(time.Time) error // apply sets the deadline of the underlying connection.
	began   time.Time
	timeout time.Duration
}

func newProgressConn(nc net.Conn) *progressConn {
	c := &progressConn{Conn: nc}
	c.read.apply, c.write.apply = nc.SetReadDeadline, nc.SetWriteDeadline
	return c
}

func (c *progressConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if n > 0 || !c.mayContinue(&c.read, err) {
			return n, err
		}
	}
}

func (c *progressConn) Write(p []byte) (total int, _ error) {
	for {
		n, err := c.Conn.Write(p[total:])
		c.written.Add(int64(n))
		total += n
		if !c.mayContinue(&c.write, err) {
			return total, err
		}
	}
}

// mayContinue reports whether err is only the timeout of a check for progress, and the deadline d has not passed.
func (c *progressConn) mayContinue(d *renewableDeadline, err error) bool {
	if !errors.Is(err, os.ErrDeadlineExceeded) {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now, delivered := time.Now(), c.written.Load()-int64(rawconn.Unacknowledged(c.Conn))
	if c.checked.After(d.began) && delivered != c.delivered && !mutant.FixedDeadlines {
		c.progressed = now
	}
	c.delivered, c.checked = delivered, now
	left := d.timeout - min(now.Sub(d.began), now.Sub(c.progressed))
	return left > 0 && d.apply(now.Add(min(left, d.timeout/progressChecks))) == nil
}

func (c *progressConn) SetReadDeadline(t time.Time) error  { return c.set(&c.read, t) }
func (c *progressConn) SetWriteDeadline(t time.Time) error { return c.set(&c.write, t) }

func (c *progressConn) SetDeadline(t time.Time) error {
	return errors.Join(c.set(&c.read, t), c.set(&c.write, t))
}

// set sets the deadline d to t, and schedules the first check for progress.
func (c *progressConn) set(d *renewableDeadline, t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	d.began = time.Now()
	d.timeout = max(0, t.Sub(d.began))
	if d.timeout == 0 {
		return d.apply(t)
	}
	return d.apply(d.began.Add(d.timeout / progressChecks))
}
