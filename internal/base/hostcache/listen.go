package hostcache

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"
)

// listenLookupWait is how long listeners wait for DNS, counted from New, before they use the last known addresses. It
// is much longer than dialLookupWait, because a listener keeps its address until the process restarts. It equals the
// time that a resolver waits for one response by default.
const listenLookupWait = 5 * time.Second

// Local returns the addresses of host for a listener. If DNS does not answer in time, Local returns those of the last
// known addresses that belong to this machine. If none does, as in a container that restarts with a new address, Local
// waits for the lookup and returns its result.
func (c *Cache) Local(ctx context.Context, host string, version int) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	e, l, err := c.refresh(host, version, freshFor)
	if err != nil {
		return nil, err
	}
	if err := c.await(ctx, e, l, c.created.Add(listenLookupWait), isLocal); err != nil {
		return nil, err
	}
	c.mu.Lock()
	addresses, fresh := e.candidates()
	c.mu.Unlock()
	if !fresh && slices.ContainsFunc(addresses, isLocal) {
		addresses = slices.DeleteFunc(addresses, func(ip netip.Addr) bool { return !isLocal(ip) })
	}
	return addresses, nil
}

// ListenIP returns the address on which to listen for host. Like net.Listen, it prefers IPv4.
func (c *Cache) ListenIP(ctx context.Context, host string, version int) (netip.Addr, error) {
	addresses, err := c.Local(ctx, host, version)
	if err != nil {
		return netip.Addr{}, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	return addresses[max(0, slices.IndexFunc(addresses, netip.Addr.Is4))], nil
}

// isLocal reports whether a socket can be bound to ip.
func isLocal(ip netip.Addr) bool {
	socket, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(ip, 0)))
	if err == nil {
		socket.Close()
	}
	return err == nil
}
