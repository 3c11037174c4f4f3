package proxy

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// A link is one connection to a server, together with the calls in flight on it.
type link struct {
	u    *upstream
	conn *client.Conn

	good, bad atomic.Uint64 // bad counts the Disconnected responses, and good counts all other responses

	leaderHint  atomic.Pointer[wire.Guide] // the server's latest recommendation of which server to use, or nil
	hintPending atomic.Bool                // whether a query for the server's cluster leader is in flight

	recordsOK atomic.Bool   // whether a probe has shown that the server supports records
	probing   chan struct{} // semaphore held while probing for record support
	deniedAt  time.Time     // when a probe for record support last failed; guarded by probing

	// mu guards the field calls. It must be acquired before the internal mutex of the client.Conn. That order is safe
	// because a client.Conn does not hold its mutex while it delivers a response.
	mu    sync.Mutex
	calls wheel

	leaving <-chan struct{} // closed when the server announces its shutdown
}

func newLink(u *upstream, conn *client.Conn) *link {
	return &link{u: u, conn: conn, probing: make(chan struct{}, 1), calls: newWheel(u.p.timing.tick),
		leaving: conn.AskFarewell()}
}

// supportKnown reports whether the request c can be sent on this connection without first probing the server. It
// returns false if c operates on a record (a Redis or memcached key) and the server is not yet known to support
// records. The caller must then call supportsRecords.
func (l *link) supportKnown(c *call) bool {
	n, _ := l.conn.StateOps()
	return c.op.Class() != wire.ClassState || n > 0 || l.recordsOK.Load() || c.op >= wire.OpRead
}

// start sends the request c on the server connection. If start returns an error, no part of the request was sent.
func (l *link) start(c *call) error {
	c.link = l
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.assignRequestID(c) {
		return errOutcomeUnknown
	}
	op, payload := c.request()
	uid, err := l.conn.Start(op, payload, c.onReply)
	if err != nil {
		return err
	}
	c.uid = uid
	l.calls.add(c)
	return nil
}

// supportsRecords reports whether the server supports record operations. It blocks if it has to find out.
//
// If the server has not advertised its operations, supportsRecords probes it with a LOAD. The probe uses a separate
// connection, because a server without record support closes the connection. The probe is canceled if l is lost.
//
// A server at its connection limit also closes the connection, so a negative result is cached only for Config.Retry.
func (l *link) supportsRecords() bool {
	if n, said := l.conn.StateOps(); said {
		return n > 0
	}
	select {
	case l.probing <- struct{}{}:
	case <-l.conn.Done():
		return false
	}
	defer func() { <-l.probing }()
	u := l.u
	if l.recordsOK.Load() || !l.deniedAt.IsZero() && time.Since(l.deniedAt) < u.p.cfg.Retry {
		return l.recordsOK.Load()
	}
	ctx, cancel := context.WithCancel(u.p.ctx)
	defer cancel()
	go func() {
		select {
		case <-l.conn.Done():
			cancel()
		case <-ctx.Done():
		}
	}()
	bounded, stop := context.WithTimeout(ctx, u.p.cfg.Timeout)
	defer stop()
	conn, err := u.open(bounded, wire.OpLoad, wire.AppendLoad(nil, nil, false))
	switch {
	case err == nil:
		l.recordsOK.Store(true)
		_ = conn.Close()
	case ctx.Err() == nil:
		l.deniedAt = time.Now()
		u.log.Warn("server does not accept requests for Redis or memcached records", "error", err)
	}
	return err == nil
}

func (l *link) remove(c *call) {
	l.mu.Lock()
	l.calls.remove(c)
	l.mu.Unlock()
}

// closeIfIdle closes the connection if no request is in flight, and reports whether it did. The error why is recorded
// as the reason for closing. No request can be sent on the connection afterwards.
func (l *link) closeIfIdle(why error) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.calls.count > 0 {
		return false
	}
	l.conn.Abort(why)
	return true
}

func (l *link) inFlight() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.calls.count
}

// withdrawRetryable returns the requests in flight on the connection l that can safely be retried on another
// connection, next. It removes these requests from l. All other requests keep waiting for l's server.
func (l *link) withdrawRetryable(next *link) []*call {
	return l.withdrawIf(func(c *call) bool { return c.canRetryOn(next) })
}

// withdrawAll stops waiting for all requests in flight on this server connection, and returns those requests.
func (l *link) withdrawAll() []*call { return l.withdrawIf(func(*call) bool { return true }) }

func (l *link) withdrawIf(which func(*call) bool) (taken []*call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.calls.all(func(c *call) {
		if which(c) {
			taken = l.withdraw(taken, c)
		}
	})
	return taken
}

// withdraw stops waiting for the response to the request c on this connection, and returns the slice taken with c
// appended. If c's response is already being handled, withdraw returns the slice unchanged. The caller must hold l.mu.
func (l *link) withdraw(taken []*call, c *call) []*call {
	if canceled, _ := l.conn.Cancel(c.uid); !canceled {
		return taken
	}
	l.calls.remove(c)
	return append(taken, c)
}

// expire fails the requests whose deadline has passed. Their clients have already received a timeout response, so
// expire only frees memory and lets the connection accept further requests.
func (l *link) expire(now time.Time) {
	l.mu.Lock()
	var overdue []*call
	l.calls.overdue(now, func(c *call) { overdue = l.withdraw(overdue, c) })
	l.mu.Unlock()
	for _, c := range overdue {
		c.fail(wire.Disconnected)
	}
}
