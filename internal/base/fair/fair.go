// Package fair shares among clients what is limited. When there are too many connections, it says which one is closed:
// the oldest of the address that has the most. So whoever opens connections without end from one machine shuts out
// nobody else. The package also says from which size on a request is large, and waits in a lane of its own.
package fair

import (
	"container/list"
	"net"
	"net/netip"
)

// Large is how many bytes a small request, operation or value has at most. Larger ones wait by themselves wherever many
// share a line; see "Who waits for whom" in docs/architecture.md.
const Large = 16 << 10

// Conns are connections that may have to go. The zero value is ready for use. Its methods are not to be called at the
// same time.
type Conns[C comparable] struct {
	elements map[C]*list.Element
	bySource map[netip.Addr]*list.List // of entries, the oldest first
}

type entry[C comparable] struct {
	conn C
	from netip.Addr
}

// Len is how many there are.
func (s *Conns[C]) Len() int { return len(s.elements) }

// Add adds a connection from an address, as the newest.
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

// Remove takes a connection out, if it is there.
func (s *Conns[C]) Remove(c C) {
	at := s.elements[c]
	if at == nil {
		return
	}
	delete(s.elements, c)
	from := at.Value.(entry[C]).from
	l := s.bySource[from]
	if l.Remove(at); l.Len() == 0 {
		delete(s.bySource, from)
	}
}

// Take takes out the connection that is to go; false if there is none.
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

// source is the machine that an address belongs to. A machine may have all addresses of an IPv6 network of 64 bits. All
// clients of a unix socket count as one.
func source(a net.Addr) netip.Addr {
	t, ok := a.(*net.TCPAddr)
	if !ok {
		return netip.Addr{}
	}
	ip := t.AddrPort().Addr().Unmap().WithZone("")
	if ip.Is6() {
		network, _ := ip.Prefix(64) // fails only for IPv4
		return network.Addr()
	}
	return ip
}

// Cut closes a connection that has to go without telling a TLS peer first: the peer may not read.
func CloseAbruptly(nc net.Conn) {
	if t, ok := nc.(interface{ NetConn() net.Conn }); ok { // of TLS
		nc = t.NetConn()
	}
	nc.Close()
}
