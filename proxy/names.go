package proxy

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/wire"
)

// A Resolver finds the addresses of a host's name, as [net.Resolver] does.
type Resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// How often names are looked up: after lookupInterval, and when a server fails, but lookupPause after the last time.
const (
	lookupInterval    = 30 * time.Second
	minLookupInterval = time.Second
	lookupTimeout     = 5 * time.Second
)

// Names makes servers of addresses, and keeps a proxy's servers those that the hosts' names lead to. A name with
// several addresses is as many servers, which are preferred in the order in which they were found.
//
// A host with addresses of both versions of IP is mostly one server, so those of one version count: of that with more
// addresses, or else of IPv4. A name that leads to one server is looked up by each connection to it.
type Names struct {
	Resolver Resolver                  // nil: net.DefaultResolver
	Server   func(wire.Address) Server // nil: At
	Logger   *slog.Logger              // nil: nobody hears of names that can't be looked up

	once      sync.Once // of ready
	mu        sync.Mutex
	addresses []wire.Address
	found     map[string]lookupResult // by address
	changed   chan struct{}           // receives after Set
}

// lookupResult is what is known of a name.
type lookupResult struct {
	ips []netip.Addr // from the last lookup that found any
	err string       // of the last lookup
}

var errNoAddress = errors.New("it has no address")

// NewNames returns the names in addresses.
func NewNames(addresses []wire.Address) *Names { return &Names{addresses: addresses} }

// ready makes what the zero Names lacks.
func (n *Names) lazyInit() {
	n.once.Do(func() { n.found, n.changed = map[string]lookupResult{}, make(chan struct{}, 1) })
}

// Set replaces the addresses. Follow sees to the rest.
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

// Follow looks the names up again from time to time, and when a server fails, until ctx ends.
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
			n.Logger.Error("the servers stay as they were", "error", err)
		}
	}
}

// Servers looks the names up and returns the servers. A name that can't be looked up leads where it did before.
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
			if !seen[one.String()] { // two names may lead to one server
				seen[one.String()] = true
				list = append(list, server(one))
			}
		}
	}
	return list
}

// expand returns the addresses of the servers that a name leads to.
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
	if _, err := netip.ParseAddr(a.Host()); err == nil || a.Host() == "" {
		return
	}
	var r Resolver = net.DefaultResolver
	if n.Resolver != nil {
		r = n.Resolver
	}
	ips, err := r.LookupNetIP(ctx, map[int]string{0: "ip", 4: "ip4", 6: "ip6"}[a.Family()], a.Host())
	if err == nil && len(ips) == 0 {
		err = errNoAddress
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	now := n.found[a.String()]
	if err == nil {
		now = lookupResult{ips: keepOrder(now.ips, oneIPFamily(ips))}
	} else if text := err.Error(); text != now.err {
		now.err = text
		if n.Logger != nil {
			n.Logger.Warn("a server's name can't be looked up", "server", a.String(), "error", err)
		}
	}
	n.found[a.String()] = now
}

func oneIPFamily(ips []netip.Addr) []netip.Addr {
	var v4, v6 []netip.Addr
	for _, ip := range ips {
		if ip = ip.Unmap(); ip.Is4() {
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

// keepOrder returns what is in now, first what was there before: name servers change the order with each answer.
func keepOrder(before, now []netip.Addr) (all []netip.Addr) {
	for _, ip := range slices.Concat(before, now) {
		if slices.Contains(now, ip) && !slices.Contains(all, ip) {
			all = append(all, ip)
		}
	}
	return all
}
