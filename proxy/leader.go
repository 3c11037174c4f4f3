package proxy

import (
	"time"

	"github.com/distcache/distcache/wire"
)

// requestLeaderHint asks the server which server the proxy should use, which is usually the Raft leader. It does
// nothing if an earlier hint request is still pending, or if the server does not support hints.
//
// Call it only right after the server has served a request. At other times, the response to the hint request could make
// a stalled server look alive.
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

// followLeaderHint returns the server that the server u recommends, usually the Raft leader, if the recommended server
// is usable. Otherwise it returns u. The caller must hold p.mu.
//
// u is the server that the proxy would use if it ignored recommendations. The recommendations of less preferred servers
// are ignored, because those servers may belong to another cluster.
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
