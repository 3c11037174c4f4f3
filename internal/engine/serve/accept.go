package serve

import (
	"errors"
	"io"
	"net"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
)

// An acceptor is a task that accepts connections from one listener. The goroutine that accepts a connection also
// serves it, while another goroutine takes over accepting. This way the connection's first request does not wait for a
// goroutine to wake up.
type acceptor struct {
	s      *Server
	l      net.Listener
	open   func(*Conn) Session // creates the Session of each connection
	result chan<- error        // receives the accept loop's final error, or nil after a clean stop
}

func (a *acceptor) run() {
	for {
		nc, err := Accept(a.l, a.s.stopped, a.s.overloadLog)
		if nc == nil {
			a.result <- err
			return
		}
		if c := a.s.newConn(nc, a.open); c != nil {
			a.s.workers.run(a)
			c.run(a.l)
			return
		}
	}
}

// Accept returns the next connection from l. It logs temporary errors, such as running out of file descriptors, and
// retries with backoff. It returns nil, nil if no more connections will arrive, because stopped is closed or l has
// returned io.EOF.
func Accept(l net.Listener, stopped <-chan struct{}, log *ratelog.Logger) (net.Conn, error) {
	for pause := time.Duration(0); ; {
		nc, err := l.Accept()
		switch {
		case err == nil:
			return nc, nil
		case isClosed(stopped), errors.Is(err, io.EOF):
			return nil, nil
		case !isTemporary(err):
			return nil, err
		}
		pause = nextBackoff(pause, l, err, log)
		select {
		case <-time.After(pause):
		case <-stopped:
		}
	}
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// nextBackoff logs the temporary accept error err, and returns the delay before the next attempt: twice the previous
// pause, between 5 ms and 1 s.
func nextBackoff(pause time.Duration, l net.Listener, err error, log *ratelog.Logger) time.Duration {
	log.Warn("cannot accept a connection", "listener", l.Addr().String(), "error", err)
	return min(max(2*pause, 5*time.Millisecond), time.Second)
}

// isTemporary reports whether the accept error err may go away on a retry.
func isTemporary(err error) bool {
	var errno syscall.Errno
	return errors.As(err, &errno) && (errno.Temporary() || errno == syscall.ENOBUFS || errno == syscall.ENOMEM)
}
