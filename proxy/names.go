package proxy

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/hostcache"
	"github.com/distcache/distcache/wire"
)

// A Resolver looks up the IP addresses of a host name. [net.Resolver] implements it.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// hosts caches the results of the system's resolver for the whole process. The lookups of a [Names] therefore also
// update the addresses that the Servers from [At] connect to.
var hosts = hostcache.New(nil, nil)

// dialer returns a function that connects to a, and resolves its host name through hosts.
func dialer(a wire.Address) func(context.Context) (net.Conn, error) {
	if !hostcache.IsName(a.Host()) {
		return a.Dial
	}
	return func(ctx context.Context) (net.Conn, error) {
		return hosts.Dial(ctx, a.Host(), a.Family(), func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
			return a.At(ip).Dial(ctx)
		})
	}
}

// Host names are resolved again every lookupInterval. They are also resolved when a server fails, but no sooner than
// minLookupInterval after the previous lookup. A lookup that takes longer than lookupTimeout continues in the
// background, and the next update of the server list uses its result.
const (
	lookupInterval    = 30 * time.Second
	minLookupInterval = time.Second
	lookupTimeout     = 5 * time.Second
)

// Names resolves server addresses through DNS, and keeps a proxy's server list up to date as the DNS records change. A
// host name with several IP addresses yields one server per address. Servers are preferred in the order in which they
// were first seen.
//
// A host with both IPv4 and IPv6 addresses is usually a single server, so Names uses only one address family: the
// family with more addresses, or IPv4 on a tie. A host name with only one address is left unresolved, so that each new
// connection looks it up.
type Names struct {
	Resolver Resolver                  // if nil, net.DefaultResolver is used
	Server   func(wire.Address) Server // creates the Server for an address; if nil, At is used
	Logger   *slog.Logger              // receives lookup failures; if nil, nothing is logged

	once      sync.Once // guards lazyInit
	hosts     *hostcache.Cache
	mu        sync.Mutex
	addresses []wire.Address
	found     map[string]lookupResult // lookup results, keyed by configured address
	changed   chan struct{}           // signaled by Set to wake Follow
}

// A lookupResult holds the outcome of the DNS lookups for one host name.
type lookupResult struct {
	ips    []netip.Addr // addresses from the last successful lookup
	failed bool         // whether the last lookup failed
}

// NewNames returns a Names that resolves the given server addresses.
func NewNames(addresses []wire.Address) *Names { return &Names{addresses: addresses} }

// lazyInit creates the unexported fields, so that the zero Names is usable.
func (n *Names) lazyInit() {
	n.once.Do(func() {
		n.hosts = hosts
		n.found = map[string]lookupResult{}
		n.changed = make(chan struct{}, 1)
		if n.Resolver != nil {
			n.hosts = hostcache.New(n.Resolver, nil)
		}
	})
}

// Set replaces the server addresses. A running [Names.Follow] then resolves them and updates its proxy.
func (n *Names) Set(addresses []wire.Address) {
	n.lazyInit()
	n.mu.Lock()
	n.addresses = slices.Clone(addresses)
	n.mu.Unlock()
	select {
	case n.changed <- struct{}{}:
	default:
	}
}

// Follow keeps p's server list up to date until ctx is done. It resolves the host names every 30 seconds, after a
// server fails, and after [Names.Set].
func (n *Names) Follow(ctx context.Context, p *Proxy) {
	n.lazyInit()
	for {
		last := time.Now()
		again := time.NewTimer(lookupInterval)
		select {
		case <-ctx.Done():
		case <-n.changed:
		case <-again.C:
		case <-p.Trouble():
			again.Reset(minLookupInterval - time.Since(last))
			select {
			case <-ctx.Done():
			case <-n.changed:
			case <-again.C:
			}
		}
		again.Stop()
		if ctx.Err() != nil {
			return
		}
		if err := p.SetServers(n.Servers(ctx)); err != nil && n.Logger != nil {
			n.Logger.Error("cannot update the server list; keeping the current servers", "error", err)
		}
	}
}

// Servers resolves the host names and returns the resulting servers. If a lookup fails, the previous addresses of that
// name are used.
func (n *Names) Servers(ctx context.Context) (list []Server) {
	n.lazyInit()
	n.mu.Lock()
	addresses := n.addresses
	n.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, a := range addresses {
		wg.Go(func() { n.lookup(ctx, a) })
	}
	wg.Wait()
	server := n.Server
	if server == nil {
		server = func(a wire.Address) Server { return At(a) }
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	seen := map[string]bool{}
	for _, a := range addresses {
		for _, one := range expand(a, n.found[a.String()].ips) {
			if !seen[one.String()] { // two names may resolve to the same server
				seen[one.String()] = true
				list = append(list, server(one))
			}
		}
	}
	return list
}

// expand returns one copy of the address a for each of the given IP addresses, with the host replaced by that IP
// address. With fewer than two IP addresses, it returns only a itself.
func expand(a wire.Address, found []netip.Addr) (all []wire.Address) {
	if len(found) < 2 {
		return []wire.Address{a}
	}
	for _, ip := range found {
		all = append(all, a.At(ip))
	}
	return all
}

func (n *Names) lookup(ctx context.Context, a wire.Address) {
	if !hostcache.IsName(a.Host()) {
		return
	}
	ips, err := n.hosts.Lookup(ctx, a.Host(), a.Family())
	n.mu.Lock()
	defer n.mu.Unlock()
	before := n.found[a.String()]
	if err != nil && !before.failed && n.Logger != nil {
		n.Logger.Warn("cannot resolve server name", "server", a.String(), "error", err)
	}
	n.found[a.String()] = lookupResult{ips: keepOrder(before.ips, oneIPFamily(ips)), failed: err != nil}
}

func oneIPFamily(ips []netip.Addr) []netip.Addr {
	var v4, v6 []netip.Addr
	for _, ip := range ips {
		if ip.Is4() {
			v4 = append(v4, ip)
		} else {
			v6 = append(v6, ip)
		}
	}
	if len(v6) > len(v4) {
		return v6
	}
	return v4
}

// keepOrder returns the IP addresses of the latest DNS lookup (now), sorted to match the previous lookup (before).
// Addresses that both lookups returned come first, in their previous order. The order of server preference thus stays
// stable when DNS servers reorder their responses.
func keepOrder(before, now []netip.Addr) (all []netip.Addr) {
	for _, ip := range slices.Concat(before, now) {
		if slices.Contains(now, ip) && !slices.Contains(all, ip) {
			all = append(all, ip)
		}
	}
	return all
}
