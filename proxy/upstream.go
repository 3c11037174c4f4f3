package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
)

// An upstream is one server. The goroutine in run connects to it and watches the connection.
type upstream struct {
	p      *Proxy
	server Server
	log    *slog.Logger
	nudged chan struct{}   // connect, or ask a question, now
	ctx    context.Context // ends when the server is no longer one of the proxy's
	cancel context.CancelFunc

	// Under Proxy.mu.
	index         int
	removed       bool // to be given up as soon as another server is used
	tried         bool
	link          *link // nil when down
	state         State
	since         time.Time     // of state
	healthyAt     time.Time     // when the server last answered a question or a client's request
	suspectSince  time.Time     // when the present trouble was noticed; zero without one
	chosenAt      time.Time     // when the server was last put to use
	failbackDelay time.Duration // how long the server has to be ready to be preferred to the one in use
	err           error         // why the server is down, or was last
}

// initialBackoff is the pause after the second failed attempt to connect in a row. After the first there is none.
const initialBackoff = 50 * time.Millisecond

var (
	errSilent   = errors.New("no answer, also to a ping")
	errReplaced = errors.New("given up for a connection that works")
	errNoReply  = errors.New("connected, but no answer to a ping")

	errPeerPort = errors.New(wire.PeerPort)
)

func (u *upstream) run() {
	failures := 0
	for {
		l, err := u.connect(u.ctx, u.p.cfg.Timeout)
		switch {
		case u.ctx.Err() != nil:
			if err == nil {
				_ = l.conn.Close()
			}
			return
		case err != nil:
			if u.server.Explain != nil {
				err = u.server.Explain(u.ctx, err)
			}
			u.p.markConnectFailed(u, err)
		default:
			began := time.Now()
			u.p.markConnected(u, l)
			for l != nil {
				l = u.watch(l)
			}
			if time.Since(began) > u.p.timing.interval {
				failures = 0
			}
		}
		if !u.backoff(failures) {
			return
		}
		failures++
	}
}

// pause waits before the next attempt to connect. The result is false when there is to be none.
func (u *upstream) backoff(failures int) bool {
	if failures == 0 {
		return u.ctx.Err() == nil
	}
	d := min(initialBackoff<<min(failures-1, 20), u.p.cfg.Retry)
	t := time.NewTimer(d/2 + rand.N(d/2+1)) // so that a thousand proxies don't come back together
	defer t.Stop()
	select {
	case <-t.C:
	case <-u.nudged:
	case <-u.ctx.Done():
		return false
	}
	return true
}

// connect opens a connection and makes sure, by a ping, that a server answers on it.
func (u *upstream) connect(ctx context.Context, within time.Duration) (*link, error) {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	conn, err := u.open(ctx, wire.OpHave, nil)
	if err != nil {
		return nil, err
	}
	if conn.Learn(ctx) != nil {
		_ = conn.Close()
		return nil, errNoReply
	}
	return newLink(u, conn), nil
}

// open opens a connection and waits for the answer to a first request.
func (u *upstream) open(ctx context.Context, op wire.Op, payload []byte) (*client.Conn, error) {
	nc, err := u.server.Dial(ctx)
	if err != nil {
		return nil, err
	}
	conn := client.NewConn(nc, client.ConnConfig{MaxInFlight: u.p.cfg.MaxInFlight, WriteTimeout: u.p.cfg.Timeout,
		SmallFirst: true})
	pong, err := conn.Do(ctx, op, payload)
	switch {
	case err == nil && string(pong) == wire.PeerPort:
		err = errPeerPort
	case err == nil && len(pong) > 1:
		err = wire.ErrCorrupt
	}
	if err != nil {
		_ = conn.Close()
		if errors.Is(err, client.ErrTimeout) {
			err = errNoReply
		}
		return nil, err
	}
	return conn, nil
}

// A watch is what the upstream's goroutine remembers of the link that it watches.
type watcher struct {
	*upstream
	l               *link
	good, bad       uint64     // the link's counts at the last check
	goodAt          time.Time  // when a question or a client's request was last answered well
	refusedAt       time.Time  // when the question was asked that was last answered badly
	hintRequestedAt time.Time  // when requestLeaderHint has asked last
	checkSentAt     time.Time  // when the question under way was asked; zero without one
	checkUID        uint32     // the uid of that question
	replies         chan error // to questions
}

// watch watches a link until the link is lost, or replaced by another, which watch returns.
func (u *upstream) watch(l *link) *link {
	w := &watcher{upstream: u, l: l, goodAt: time.Now(), replies: make(chan error, 1)}
	tick := time.NewTicker(u.p.timing.tick)
	defer tick.Stop()
	w.startHealthCheck()
	leaving := l.leaving
	for {
		select {
		case <-leaving:
			if u.p.leave(l) {
				return nil
			}
			leaving = nil // there is no other server: this one answers for another moment
		case <-u.ctx.Done():
			u.retire(l)
			return nil
		case <-l.conn.Done():
			u.p.markLost(l)
			_ = l.conn.Close()
			return nil
		case <-u.nudged:
			w.startHealthCheck()
		case err := <-w.replies:
			w.handleHealthCheck(err)
		case now := <-tick.C:
			if next, done := w.check(now); done {
				return next
			}
		}
	}
}

// check judges the server by what has happened since the last check. When done is true the link is given up, and next
// is the link to watch instead, if any.
func (w *watcher) check(now time.Time) (next *link, done bool) {
	w.l.expire(now)
	good, bad := w.l.good.Load(), w.l.bad.Load()
	if good > w.good {
		w.goodAt = now
		w.p.setState(w.l, Ready)
		if now.Sub(w.hintRequestedAt) >= w.p.timing.interval {
			w.requestLeaderHint(now)
		}
	}
	if bad > w.bad {
		w.p.markSuspect(w.l)
		w.startHealthCheck()
	}
	w.good, w.bad = good, bad
	if w.l.conn.Silence() >= w.p.timing.silence {
		w.p.markSuspect(w.l)
		w.startHealthCheck()
		if next, done := w.probe(); done {
			return next, true
		}
	}
	if !w.checkSentAt.IsZero() && now.Sub(w.checkSentAt) >= w.p.timing.probeTimeout && now.Sub(w.goodAt) >= w.p.timing.probeTimeout &&
		!w.l.conn.Midway() {
		w.p.setState(w.l, Waiting)
	}
	if now.Sub(w.goodAt) >= w.p.timing.interval && now.Sub(w.refusedAt) >= w.p.timing.interval {
		w.startHealthCheck()
	}
	w.p.reselect()
	w.p.register()
	return nil, false
}

// ask puts a question to the server, unless one is under way.
func (w *watcher) startHealthCheck() {
	now := time.Now()
	if !w.checkSentAt.IsZero() {
		if now.Sub(w.checkSentAt) < 2*w.p.cfg.Timeout {
			return
		}
		w.l.conn.Cancel(w.checkUID)
	}
	var id [32]byte
	for i := range id {
		id[i] = byte(rand.Uint32())
	}
	uid, err := w.l.conn.Start(wire.OpHave, id[:], func(payload []byte, err error) {
		if err == nil {
			err = wire.ParseStatus(payload)
		}
		select {
		case w.replies <- err:
		default:
		}
	})
	if err == nil {
		w.checkSentAt, w.checkUID = now, uid
	}
}

// replied handles the answer to a question.
func (w *watcher) handleHealthCheck(err error) {
	asked := w.checkSentAt
	w.checkSentAt = time.Time{}
	switch {
	case err == nil || err == wire.NotOK:
		w.goodAt = time.Now()
		w.p.setState(w.l, Ready)
		w.requestLeaderHint(w.goodAt)
	case w.l.conn.Err() != nil: // watch learns of it from conn.Done
	case errors.Is(err, wire.ErrCorrupt):
		w.l.conn.Abort(err)
	default:
		w.refusedAt = asked
		w.p.setState(w.l, Waiting)
	}
}

// probe finds out whether a server that owes answers and gives none is still there: it pings the server on this
// connection and, without a quick answer, on a second one. When done is true the link is given up, and next is the link
// to watch instead, if any.
func (w *watcher) probe() (next *link, done bool) {
	ctx, cancel := context.WithTimeout(w.p.ctx, w.p.timing.probeTimeout)
	defer cancel()
	pinged := time.Now()
	heard := make(chan struct{}, 1)
	_, _ = w.l.conn.Start(wire.OpHave, nil, func([]byte, error) { heard <- struct{}{} })

	quick := time.NewTimer(w.p.timing.probeTimeout / 4)
	defer quick.Stop()
	select {
	case <-heard:
		return nil, false
	case <-quick.C:
	case <-ctx.Done():
	}
	second := make(chan *link, 1)
	go func() {
		l, err := w.connect(ctx, w.p.timing.probeTimeout)
		if err != nil {
			l = nil
		}
		second <- l
	}()
	select {
	case <-heard:
	case <-ctx.Done():
	}
	cancel()
	other := <-second
	switch {
	case w.p.ctx.Err() != nil, w.l.conn.LastHeard().After(pinged), w.l.conn.Err() != nil:
		if other != nil {
			_ = other.conn.Close()
		}
		return nil, false
	case other != nil:
		w.log.Warn("connection replaced: no answers on it, but on another to the same server")
		w.p.replace(w.l, other)
		return other, true
	}
	w.l.conn.Abort(fmt.Errorf("%w for %v", errSilent, w.p.timing.silence+w.p.timing.probeTimeout))
	w.p.markLost(w.l)
	_ = w.l.conn.Close()
	return nil, true
}

// retire keeps a link that is no longer used until its writes are answered or overdue, and closes it.
func (u *upstream) retire(l *link) {
	tick := time.NewTicker(u.p.timing.tick)
	defer tick.Stop()
	for !l.closeIfIdle(errReplaced) {
		select {
		case now := <-tick.C:
			l.expire(now)
			continue
		case <-l.conn.Done():
		case <-u.p.ctx.Done():
		}
		break
	}
	_ = l.conn.Close()
}
