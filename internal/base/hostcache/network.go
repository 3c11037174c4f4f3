package hostcache

import (
	"context"
	"net"
	"net/netip"
)

// A Network opens connections. Addresses are HOST:PORT.
type Network interface {
	Listen(address string) (net.Listener, error)
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// Wrap returns a Network that resolves host names with c, and passes only IP addresses to base.
func (c *Cache) Wrap(base Network) Network { return network{c, base} }

type network struct {
	cache *Cache
	base  Network
}

func (n network) Listen(address string) (net.Listener, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !IsName(host) {
		return n.base.Listen(address)
	}
	ip, err := n.cache.ListenIP(context.Background(), host, 0)
	if err != nil {
		return nil, err
	}
	return n.base.Listen(net.JoinHostPort(ip.String(), port))
}

func (n network) Dial(ctx context.Context, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || !IsName(host) {
		return n.base.Dial(ctx, address)
	}
	return n.cache.Dial(ctx, host, 0, func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
		return n.base.Dial(ctx, net.JoinHostPort(ip.String(), port))
	})
}
