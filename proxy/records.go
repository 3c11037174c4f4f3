package proxy

import (
	"cmp"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// Which servers get requests for records
//
// Standalone nodes have unrelated data. A failover between them costs a TLS session only a full handshake, but it would
// undo a logout. So records stay with the first standalone node of the list:
//
//  1. A server is barred from records if an earlier server in the list is another standalone node.
//  2. A standalone node is also barred if an earlier server has not said what it is. Otherwise a proxy that starts
//     during an outage of the first node would choose another node than the proxies that are already running.
//  3. While the active server is barred, requests for records find no server, and wait or fail (see waiting.go).
//  4. Once the proxy has had a request for a record, it returns from a barred server without the failback delay.
//
// A server may also refuse the proxy's requests for records, because the proxy has no certificate. The proxy sends
// these requests anyway, and only reports the cause.

// isForRecord reports whether c needs more from its server than TLS sessions.
func (c *call) isForRecord() bool { return c.op.Class() == wire.ClassState }

// takes reports whether c may be sent on l, which may be nil.
func (l *link) takes(c *call) bool { return l != nil && (!c.isForRecord() || !l.u.barred.Load()) }

// noteRequest records whether the proxy is used for records.
func (p *Proxy) noteRequest(c *call) {
	if c.isForRecord() && !p.usesRecords.Load() {
		p.usesRecords.Store(true)
		p.reselect()
	}
}

// updateBars applies rules 1 and 2. The caller must hold p.mu.
func (p *Proxy) updateBars() {
	for _, u := range p.upstreams {
		u.barred.Store(p.barredBy(u) != nil)
	}
}

// barredBy returns the earlier server that bars u from records, or nil. A server that was taken off the list is not
// barred by servers that have not responded, because it stays in use until they do. The caller must hold p.mu.
func (p *Proxy) barredBy(u *upstream) *upstream {
	if p.home.group != independent || u.cluster.Unknown || !p.isAtHome(u) {
		return nil
	}
	earlier := p.upstreams[:slices.Index(p.upstreams, u)]
	for _, first := range earlier {
		isStandalone := first.cluster.Standalone && p.isAtHome(first)
		switch {
		case isStandalone && first.cluster.ID == u.cluster.ID: // The node is listed under two addresses.
			return nil
		case isStandalone, first.cluster.Unknown && u.cluster.Standalone && !u.removed:
			return first
		}
	}
	return nil
}

// mayReturnTo reports whether the proxy may leave the ready server from for the more preferred server to. The caller
// must hold p.mu.
func (p *Proxy) mayReturnTo(to, from *upstream, now time.Time) bool {
	recordsNeedIt := p.usesRecords.Load() && from.barred.Load() && !to.barred.Load()
	return recordsNeedIt || to.mayFailBack(now)
}

// askAboutRecords asks the server whether it refuses this proxy's requests for records. It does not wait for the
// response, which precedes that of any later request.
func (l *link) askAboutRecords() {
	if n, _ := l.remote.StateOps(); n <= 0 {
		return
	}
	_, _ = l.conn.Start(wire.OpHave, []byte(codec.RecordsQuery), func(response []byte, err error) {
		l.deniesRecords.Store(err == nil && wire.ParseStatus(response) == wire.Denied)
	})
}

// whyNoRecords says why the server u serves no records to this proxy, and what to do about it. It returns "" if there
// is no such reason. The caller must hold p.mu.
func (p *Proxy) whyNoRecords(u *upstream) string {
	if u.link != nil && u.link.deniesRecords.Load() {
		return "server gives this proxy only TLS sessions, because it connects from another machine without a " +
			"certificate: use a TLS: address with -certs, or start the server with -insecure-clients"
	}
	switch first := p.barredBy(u); {
	case first == nil:
		return ""
	case first.cluster.Unknown:
		return "server is a standalone node, and gets no Redis or memcached keys, because " + first.server.Name +
			" is listed before it and may hold them: start that server, or remove it from -server"
	default:
		return "server is unrelated to the standalone node " + first.server.Name + ", which alone gets Redis and " +
			"memcached keys: make the nodes one cluster with -cluster or \"dc_admin join\", or list only one in -server"
	}
}

// reportNoRecords logs each new reason why a server serves no records, if the proxy is used for records. The caller
// must hold p.mu.
func (p *Proxy) reportNoRecords() {
	if !p.usesRecords.Load() || p.untried > 0 {
		return
	}
	for _, u := range p.upstreams {
		why := p.whyNoRecords(u)
		if why != "" && why != u.reportedNoRecords {
			u.log.Error(why)
		}
		u.reportedNoRecords = cmp.Or(why, u.reportedNoRecords)
	}
}
