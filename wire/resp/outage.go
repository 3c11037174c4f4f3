package resp

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/core/resend"
	"github.com/distcache/distcache/internal/core/reservation"
	"github.com/distcache/distcache/wire/store"
)

// This file decides what commands do while the store does not respond. Applications survive a Redis that is frozen or
// down, but many exit on an error reply that they do not know. So an outage looks like a frozen Redis where possible:
// replies are late. call implements [keyspace.Postponable] to that end. The invariants are:
//
//  1. A command that has had no effect waits until the store responds, and is then executed again. It is dropped if its
//     client has disconnected.
//  2. A write that was sent is never executed again. The store resends it with its request ID until the outcome is
//     known. If the wait ends first, the reply is INDOUBT. The connection is not closed instead, because clients send
//     unanswered commands again.
//  3. If the wait ends for a command that has had no effect, the connection is closed, as when Redis stops. Clients
//     then reconnect, and wait for INFO or PING to report that the server is no longer loading.
//  4. Later commands of the connection wait behind the command, so their order is kept.
//  5. Ordinary commands wait for at most Config.OutageWait. Commands on new connections do not wait (see waitMode).
//
// blocked.go and cmd_pubsub.go use the same means for blocking commands and SUBSCRIBE, which always wait.

// A waitMode says whether the ordinary commands of a connection wait through an outage.
//
// Web workers such as PHP's connect for each request, and can do without their cache. They must fail quickly, or an
// outage would tie up all of them. So a connection does not wait if it was opened during an outage, or if it begins
// with a string command such as GET, until the store has served it once.
type waitMode = uint32

const (
	undecided waitMode = iota // the connection has sent no command to the store yet
	failsFast
	waits
)

// initialWaitMode returns the waitMode of a connection that has just been opened.
func (s *Server) initialWaitMode() waitMode {
	if s.cfg.OutageWait > 0 && store.Ready(s.cfg.Store) != nil {
		return failsFast
	}
	return undecided
}

// maxWaitFor returns for how long the connection's next command, c, may wait for the store.
func (cc *clientConn) maxWaitFor(c *tableRow) time.Duration {
	if cc.waitMode.Load() == undecided {
		if c.inCategory("string") && time.Since(cc.opened) < cc.s.Limits().RequestTimeout {
			cc.waitMode.Store(failsFast)
		} else {
			cc.waitMode.Store(waits)
		}
	}
	if cc.waitMode.Load() == failsFast {
		return 0
	}
	return cc.s.cfg.OutageWait
}

// enableWaiting makes the connection's later commands wait through an outage.
func (cc *clientConn) enableWaiting() {
	if cc.waitMode.Load() != waits {
		cc.waitMode.Store(waits)
	}
}

// A waitState is the part of a call that concerns waiting for the store.
type waitState struct {
	limit time.Duration // how long after its arrival the command may wait
	db    uint8         // the database that was selected when the command arrived
	// closes is true if the client's library survives a closed connection, but not an UNAVAILABLE error.
	closes bool
	// unexplained counts the consecutive attempts that have failed although there was no sign of an outage.
	unexplained int
	unanswered  *unansweredWrite // the command's entry in Server.unanswered; guarded by that table's lock
}

// maxUnexplained is how often a command may fail while the store responds to others. The command itself is then
// probably too slow, or its data are unreadable, and waiting would not help.
const maxUnexplained = 3

// newWaitState returns the waitState for the connection's next command, c.
func (cc *clientConn) newWaitState(c *tableRow) waitState {
	// The workers of RQ and Celery use redis-py, which names itself from version 5 on.
	closes := cc.s.cfg.OutageWait > 0 && strings.HasPrefix(cc.library, "redis-py")
	return waitState{limit: cc.maxWaitFor(c), db: cc.db, closes: closes}
}

// MaxWait implements [keyspace.Postponable].
func (c *call) MaxWait() time.Duration { return c.wait.limit }

// NotExecuted implements [keyspace.Postponable].
func (c *call) NotExecuted() bool { return c.err == keyspace.ErrNotExecuted }

// AwaitStore implements [keyspace.Postponable].
func (c *call) AwaitStore() bool {
	w, conn := &c.wait, c.client.conn
	if w.limit == 0 {
		if w.closes && store.Ready(c.s.cfg.Store) != nil || c.s.monitor.outageExceeds(c.s.cfg.OutageWait) {
			conn.HangUp()
		}
		return false
	}
	resumed, wasOutage := c.client.awaitStore(c.Arrival.Add(w.limit))
	if !resumed {
		if !conn.Gone() { // A client that has only half-closed its connection still reads the error.
			conn.HangUp()
		}
		return false
	}
	if w.unexplained++; wasOutage {
		w.unexplained = 0
	}
	if w.unexplained == maxUnexplained {
		return false
	}
	c.err, c.DB = nil, w.db
	return true
}

// KeepResending implements [keyspace.Postponable].
func (c *call) KeepResending() bool {
	conn := c.client.conn
	if time.Since(c.Arrival) >= c.wait.limit {
		return false
	}
	c.s.monitor.noteResend()
	c.s.unanswered.add(c)
	return !conn.Closing() && !conn.Gone()
}

// closePoll is how often a command that waits for the store checks whether its connection is being closed.
const closePoll = 250 * time.Millisecond

// awaitStore blocks until the store responds. resumed is false if the deadline has passed first, or either side is
// closing the connection. wasOutage reports whether other requests have failed too.
func (cc *clientConn) awaitStore(deadline time.Time) (resumed, wasOutage bool) {
	r := cc.s.monitor.watch()
	for recovered := false; !cc.conn.Gone() && !cc.conn.Closing() && time.Now().Before(deadline); {
		if recovered {
			return true, r.wasOutage.Load()
		}
		select {
		case <-r.done:
			recovered = true
		case <-cc.conn.Stopping():
		case <-time.After(min(closePoll, time.Until(deadline))):
		}
	}
	return false, true
}

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// probePause is the pause before each probe of a store that has not responded.
const probePause = 100 * time.Millisecond

// A storeMonitor finds out when a store responds again. It probes the store on behalf of all waiting commands, so that
// these cause no load. It sends nothing while the store is healthy.
type storeMonitor struct {
	s        *Server
	ctx      context.Context
	cancel   context.CancelFunc
	probing  sync.WaitGroup
	resentAt atomic.Int64 // when a write with an unknown outcome was last resent, in Unix nanoseconds

	mu      sync.Mutex
	current *recovery // nil unless the monitor is probing
}

// A recovery is one wait for the store.
type recovery struct {
	began     time.Time
	done      chan struct{} // closed when the store has responded, or the server has been closed
	wasOutage atomic.Bool   // whether the store has failed other requests since the wait began
}

func newStoreMonitor(s *Server) *storeMonitor {
	m := &storeMonitor{s: s}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// watch returns the recovery that is in progress, and starts one if there is none.
func (m *storeMonitor) watch() *recovery {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.current != nil {
		return m.current
	}
	r := &recovery{began: time.Now(), done: make(chan struct{})}
	if m.ctx.Err() != nil {
		close(r.done)
		return r
	}
	m.current = r
	m.probing.Go(func() { m.run(r) })
	return r
}

// run probes the store until it responds, and then ends r.
func (m *storeMonitor) run(r *recovery) {
	for !m.probe() {
		if !r.wasOutage.Swap(true) {
			m.s.refusalLog.WarnOf("outage", "Redis commands are waiting, because the store does not respond")
		}
	}
	// A store can serve reads while it cannot commit, for example if the disks hang.
	resentLately := time.Since(time.Unix(0, m.resentAt.Load())) < 2*m.s.Limits().RequestTimeout
	if resentLately || store.Ready(m.s.cfg.Store) != nil {
		r.wasOutage.Store(true)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.current = nil
	close(r.done)
}

// probe pauses, and then reads the version of a record that never exists, and that every client may read. It
// reports whether probing should end.
func (m *storeMonitor) probe() bool {
	select {
	case <-time.After(probePause):
	case <-m.ctx.Done():
		return true
	}
	ctx, cancel := context.WithTimeout(m.ctx, m.s.Limits().RequestTimeout)
	defer cancel()
	_, err := m.s.engine.Versions(ctx, []store.Name{store.Name(reservation.NewMarker(0).Release().Name())})
	return !resend.NoResponse(err) || m.ctx.Err() != nil
}

func (m *storeMonitor) noteResend() { m.resentAt.Store(time.Now().UnixNano()) }

// outageExceeds reports whether commands have been waiting for longer than limit. It returns false if limit is 0.
func (m *storeMonitor) outageExceeds(limit time.Duration) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return limit > 0 && m.current != nil && time.Since(m.current.began) > limit
}

// close stops probing. It may be called more than once.
func (m *storeMonitor) close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.probing.Wait()
}
