package proxy

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// A link is one connection to a server, with the calls under way on it.
type link struct {
	u    *upstream
	conn *client.Conn

	good, bad atomic.Uint64 // answers; Disconnected is a bad one

	leaderHint  atomic.Pointer[wire.Guide] // what the server has said last; nil: nothing
	hintPending atomic.Bool                // the server has been asked for that, and has not said

	recordsOK atomic.Bool   // the server takes requests for shared state
	probing   chan struct{} // holds an element while the server is asked about that
	deniedAt  time.Time     // when the server last did not say that it does; for who asks

	// mu is taken before the mutex of conn. The connection does not hold its mutex when it calls call.reply.
	mu    sync.Mutex
	calls wheel

	leaving <-chan struct{} // closed when the server has said that it is about to stop
}

func newLink(u *upstream, conn *client.Conn) *link {
	return &link{u: u, conn: conn, probing: make(chan struct{}, 1), calls: newWheel(u.p.timing.tick),
		leaving: conn.AskFarewell()}
}

// takes tells whether it is known what the server does with a call of this class. If it is not known, supportsRecords asks.
func (l *link) supportKnown(c *call) bool {
	n, _ := l.conn.StateOps()
	return c.op.Class() != wire.ClassState || n > 0 || l.recordsOK.Load() || c.op >= wire.OpRead
}

// start sends a call that the server takes. After an error nothing of it was sent.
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

// supportsRecords tells whether the server takes requests for shared state. One that has not said so by itself is asked the
// first time. If it takes none it closes the connection, so it is asked on another. So does one that has too many: a
// server that did not say yes is asked again after a while. The question ends when the link is lost.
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
		u.log.Warn("the server does not take requests for shared state", "error", err)
	}
	return err == nil
}

func (l *link) remove(c *call) {
	l.mu.Lock()
	l.calls.remove(c)
	l.mu.Unlock()
}

// end closes the connection if no call is under way. No other call can begin then.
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

// withdrawRetryable takes back the calls that may be sent again on next. The others keep waiting for l's server.
func (l *link) withdrawRetryable(next *link) []*call {
	return l.withdrawIf(func(c *call) bool { return c.canRetryOn(next) })
}

// withdrawAll takes back all calls.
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

// take takes a call back and appends it to taken, unless its answer is being handled at this moment.
func (l *link) withdraw(taken []*call, c *call) []*call {
	if canceled, _ := l.conn.Cancel(c.uid); !canceled {
		return taken
	}
	l.calls.remove(c)
	return append(taken, c)
}

// expire ends the calls that are overdue. Their clients have been answered by then; this frees the calls' memory and
// their places on the connection.
func (l *link) expire(now time.Time) {
	l.mu.Lock()
	var overdue []*call
	l.calls.overdue(now, func(c *call) { overdue = l.withdraw(overdue, c) })
	l.mu.Unlock()
	for _, c := range overdue {
		c.fail(wire.Disconnected)
	}
}
