// Package fair shares limited resources fairly among clients. When there are too many connections, [Conns] chooses the
// connection to close: the oldest one from the address that has the most. So a machine that floods the server with
// connections cannot lock out other machines. Once a client is authenticated, a [Quota] does the same by its name. The
// package also defines [Large], the size above which requests are queued separately.
package fair

import (
	"container/list"
	"net"
	"net/netip"
)

// Large is the maximum size in bytes of a small request, operation or value. Larger ones use separate queues, so that
// they do not delay small ones (head-of-line blocking). See package raftstore/internal/replica/batch.
const Large = 16 << 10

// Conns is a set of connections that are candidates for eviction, grouped by source address. The zero value is an empty
// set. It is not safe for concurrent use.
type Conns[C comparable] struct {
	elements map[C]*list.Element
	bySource map[netip.Addr]*list.List // the connections of each source address, oldest first
}

type entry[C comparable] struct {
	conn C
	from netip.Addr
}

// Len returns the number of connections in the set.
func (s *Conns[C]) Len() int { return len(s.elements) }

// Add adds c to the set as the newest connection from the address from.
func (s *Conns[C]) Add(c C, from net.Addr) {
	if s.elements == nil {
		s.elements, s.bySource = make(map[C]*list.Element), make(map[netip.Addr]*list.List)
	}
	s.Remove(c)
	e := entry[C]{c, source(from)}
	l := s.bySource[e.from]
	if l == nil {
		l = list.New()
		s.bySource[e.from] = l
	}
	s.elements[c] = l.PushBack(e)
}

// Remove removes c from the set, if it is present.
func (s *Conns[C]) Remove(c C) {
	at := s.elements[c]
	if at == nil {
		return
	}
	delete(s.elements, c)
	from := at.Value.(entry[C]).from
	l := s.bySource[from]
	l.Remove(at)
	if l.Len() == 0 {
		delete(s.bySource, from)
	}
}

// Take removes and returns the connection to evict: the oldest connection of the source address that has the most
// connections. ok is false if the set is empty.
func (s *Conns[C]) Take() (c C, ok bool) {
	var longest *list.List
	for _, l := range s.bySource {
		if longest == nil || l.Len() > longest.Len() {
			longest = l
		}
	}
	if longest == nil {
		return c, false
	}
	c = longest.Front().Value.(entry[C]).conn
	s.Remove(c)
	return c, true
}

// source returns the IP address that identifies the client machine behind a. IPv6 addresses are grouped by /64 prefix,
// because one machine may own the whole prefix. All Unix socket clients count as one machine.
func source(a net.Addr) netip.Addr {
	t, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	ip := t.AddrPort().Addr().Unmap().WithZone("")
	if ip.Is6() {
		network, _ := ip.Prefix(64) // Prefix(64) cannot fail for an IPv6 address
		return network.Addr()
	}
	return ip
}

// CloseAbruptly closes nc without sending a TLS close_notify alert, which could block if the peer is not reading.
func CloseAbruptly(nc net.Conn) {
	if t, ok := nc.(interface{ NetConn() net.Conn }); ok { // unwrap a TLS connection
		nc = t.NetConn()
	}
	nc.Close()
}
