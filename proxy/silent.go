package proxy

import (
	"slices"
	"time"
)

// Leaving a silent node early
//
// A server that ignores a ping is down after timing.probeTimeout (see watcher.probe). The other nodes of a cluster have
// the same data, so the proxy moves its requests to them sooner, in either of two cases:
//
//  1. The silent node was the leader, and another node has since named a different leader.
//  2. The ping has had no response for timing.pingTimeout, while another node has served a request or health check.
//     This does not apply while the ping may be queued behind an upload, which would be just as slow at another node.
//
// The connection stays open, so the node is ready again as soon as it responds. Independent servers have different
// data, and always get the full time.

// minUploadBytes is the total size of the requests in flight from which they count as an upload. They take the default
// timing.silence on a link of 1 Mbit/s.
const minUploadBytes = 64 << 10

// bypassIfReplaceable moves the requests of l to another node if the rules above allow it. pinged is when the proxy
// sent its ping on l.
func (p *Proxy) bypassIfReplaceable(l *link, pinged time.Time) {
	if !p.isReplaceable(l, pinged) {
		return
	}
	p.setState(l, Waiting)
	p.reselect()
	// The proxy may have followed a leader hint before it noticed the silence, and left requests behind.
	if active := p.current.Load(); active != nil && active != l {
		p.resend(l.withdrawRetryable(active))
	}
}

// isReplaceable reports whether one of the two cases above applies to l.
func (p *Proxy) isReplaceable(l *link, pinged time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	lastContact := l.remote.LastHeard()
	if p.home.group == independent || !p.isAtHome(l.u) || lastContact.After(pinged) {
		return false
	}
	isPingOverdue := time.Since(pinged) >= p.timing.pingTimeout && l.bytesInFlight() < minUploadBytes
	return slices.ContainsFunc(p.upstreams, func(other *upstream) bool {
		if other == l.u || other.state != Ready {
			return false
		}
		if other.reportedAt.After(lastContact) && other.link.namesSuccessorOf(l) {
			return true
		}
		return isPingOverdue && !other.healthyAt.Before(l.u.suspectSince)
	})
}

// namesSuccessorOf reports whether the server on former last described itself as the leader, and the server on l names
// a different leader.
func (l *link) namesSuccessorOf(former *link) bool {
	before, now := former.leaderHint.Load(), l.leaderHint.Load()
	if before == nil || now == nil {
		return false
	}
	return before.Better == 0 && now.Better != 0 && now.Better != before.Self
}
