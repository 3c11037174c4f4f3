package serve

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/base/rawconn"
)

// An acceptor is a task that accepts connections from one listener. The goroutine that accepts a connection also
// serves it, while another goroutine takes over accepting. This way the connection's first request does not wait for a
// goroutine to wake up.
type acceptor struct {
	s      *Server
	l      net.Listener
	open   func(*Conn) Session // creates the Session of each connection
	result chan<- error        // receives the accept loop's final error, or nil after a clean stop

	// emptyAt is when the listener's accept queue was last seen empty. Only the accepting goroutine uses it.
	emptyAt time.Time

	mu          sync.Mutex // guards interrupted, and the listener's deadline
	interrupted bool       // whether interrupt has set a deadline
}

func (a *acceptor) run() {
	for {
		nc, err := Accept(a.l, a.s.stopped, a.s.overloadLog)
		if errors.Is(err, os.ErrDeadlineExceeded) && a.clearInterruption() {
			a.checkQueue()
			continue
		}
		if nc == nil {
			a.result <- err
			return
		}
		openedAfter := a.emptyAt
		a.checkQueue()
		if c := a.s.newConn(nc, a.open); c != nil {
			c.in.openedAfter = openedAfter
			a.s.workers.run(a)
			c.run(a.l)
			return
		}
	}
}

// checkQueue notes whether the accept queue is empty, if the process has just resumed from a pause. Every connection
// that is accepted afterwards was then opened after the pause, so its input has not waited (rule 1 in absence.go).
// Unlike a connection's age, the queue can be observed for Unix sockets too.
func (a *acceptor) checkQueue() {
	if a.s.recentResumption(time.Now()) == nil {
		return
	}
	if now := time.Now(); rawconn.HasEmptyQueue(a.l) {
		a.emptyAt = now
	}
}

// interruptAcceptors makes each acceptor check its queue now, instead of after its next connection. No other goroutine
// can make that check, because the acceptor may just have taken a connection from the queue.
func (s *Server) interruptAcceptors() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, a := range s.listeners {
		a.interrupt()
	}
}

// A deadlineListener is a listener whose Accept method can be interrupted.
type deadlineListener interface{ SetDeadline(time.Time) error }

// interrupt makes the current or next call of the listener's Accept method fail, if the listener has deadlines.
func (a *acceptor) interrupt() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if l, ok := a.l.(deadlineListener); ok {
		a.interrupted = true
		_ = l.SetDeadline(longAgo) // It fails only if the listener is closed.
	}
}

// clearInterruption undoes a call of interrupt, and reports whether there was one.
func (a *acceptor) clearInterruption() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !a.interrupted {
		return false
	}
	a.interrupted = false
	_ = a.l.(deadlineListener).SetDeadline(time.Time{})
	return true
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
