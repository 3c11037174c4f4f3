package proxy

import (
	"time"

	"github.com/distcache/distcache/wire"
)

// requestLeaderHint asks the server whom the proxy had better ask, unless it has yet to answer that, or has no such advice. It is
// called only when the server has just answered something: otherwise the answer would hide the server's silence.
func (w *watcher) requestLeaderHint(now time.Time) {
	l := w.l
	if w.p.cfg.KeepOrder || w.p.maxRetries.Load() < 2 || !l.hintPending.CompareAndSwap(false, true) {
		return
	}
	w.hintRequestedAt = now
	_, err := l.conn.Start(wire.OpHave, []byte(wire.WhomToAsk), func(payload []byte, err error) {
		if g, ok := wire.ParseGuide(payload); ok && err == nil {
			l.leaderHint.Store(&g)
			l.hintPending.Store(false)
			w.p.reselect()
		}
	})
	if err != nil {
		l.hintPending.Store(false)
	}
}

// advised returns the server that u advises to ask, if the proxy can, and otherwise u. Only the word of u counts, which
// would be used otherwise: servers further down the order may be another cluster. The caller holds mu.
func (p *Proxy) followLeaderHint(u *upstream, cur *link, now time.Time) *upstream {
	advice := u.link.leaderHint.Load()
	if advice == nil || advice.Better == 0 {
		return u
	}
	for _, other := range p.upstreams {
		if other.state != Ready || other.removed || other.link != cur && now.Sub(other.since) < other.failbackDelay {
			continue
		}
		if g := other.link.leaderHint.Load(); g != nil && g.Self == advice.Better {
			return other
		}
	}
	return u
}
