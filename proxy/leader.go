package proxy

import (
	"time"

	"github.com/distcache/distcache/wire"
)

// requestLeaderHint asks the server which server of its cluster the proxy should use, usually the Raft leader. It does
// nothing if an earlier query is still pending, or if the server did not understand that query.
//
// Call it only right after the server has served a request. The proxy takes any response as a sign of life, so at other
// times this query could hide that the server has stalled.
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

// followLeaderHint decides whether to use the server u or the server that u recommends, usually the Raft leader. It
// returns the recommended server if that server is usable, and u otherwise. The caller must hold p.mu.
//
// u is the server that the proxy would use without recommendations. Only u's recommendation counts, because the other
// servers may belong to another cluster.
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
