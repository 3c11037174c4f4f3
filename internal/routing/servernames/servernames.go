// Package servernames resolves the host names of a proxy's servers, and follows their changes in DNS.
package servernames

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

// System caches the results of the system's resolver for the whole process. The lookups of a [List] therefore also
// update the addresses that a [Dialer] connects to. Only tests replace System.
var System = hostcache.New(nil, nil)

// Dialer returns a function that connects to a, and resolves its host name through [System].
func Dialer(a wire.Address) func(context.Context) (net.Conn, error) {
	if !hostcache.IsName(a.Host()) {
		return a.Dial
	}
	return func(ctx context.Context) (net.Conn, error) {
		return System.Dial(ctx, a.Host(), a.Family(), func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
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

// A List resolves server addresses through DNS, and follows the changes of the DNS records. A host name with several
// IP addresses yields one server per address. Servers are preferred in the order in which they were first seen.
//
// A host with both IPv4 and IPv6 addresses is usually a single server, so a List uses only one address family: the
// family with more addresses, or IPv4 on a tie. A host name with only one address is left unresolved, so that each new
// connection looks it up.
type List struct {
	Hosts  *hostcache.Cache // Hosts looks up the names. It is System by default.
	Logger *slog.Logger     // Logger receives lookup failures. By default nothing is logged.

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

// New returns a List that resolves the given server addresses.
func New(addresses []wire.Address) *List {
	return &List{Hosts: System, Logger: slog.New(slog.DiscardHandler), addresses: addresses,
		found: make(map[string]lookupResult), changed: make(chan struct{}, 1)}
}

// Set replaces the server addresses. A running [List.Follow] then resolves them.
func (l *List) Set(addresses []wire.Address) {
	l.mu.Lock()
	l.addresses = slices.Clone(addresses)
	l.mu.Unlock()
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// Follow calls update with the result of [List.Resolve] until ctx is done: every 30 seconds, after [List.Set], and
// after a signal on trouble, which says that a server has failed.
func (l *List) Follow(ctx context.Context, trouble <-chan struct{}, update func([]wire.Address)) {
	for {
		last := time.Now()
		again := time.NewTimer(lookupInterval)
		select {
		case <-ctx.Done():
		case <-l.changed:
		case <-again.C:
		case <-trouble:
			again.Reset(minLookupInterval - time.Since(last))
			select {
			case <-ctx.Done():
			case <-l.changed:
			case <-again.C:
			}
		}
		again.Stop()
		if ctx.Err() != nil {
			return
		}
		update(l.Resolve(ctx))
	}
}

// Resolve resolves the host names and returns one address per server. If a lookup fails, the previous addresses of that
// name are used.
func (l *List) Resolve(ctx context.Context) (list []wire.Address) {
	l.mu.Lock()
	addresses := l.addresses
	l.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for _, a := range addresses {
		wg.Go(func() { l.lookup(ctx, a) })
	}
	wg.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	seen := map[string]bool{}
	for _, a := range addresses {
		for _, one := range expand(a, l.found[a.String()].ips) {
			if !seen[one.String()] { // two names may resolve to the same server
				seen[one.String()] = true
				list = append(list, one)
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

func (l *List) lookup(ctx context.Context, a wire.Address) {
	if !hostcache.IsName(a.Host()) {
		return
	}
	ips, err := l.Hosts.Lookup(ctx, a.Host(), a.Family())
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.found[a.String()]
	if err != nil && !before.failed {
		l.Logger.Warn("cannot resolve server name", "server", a.String(), "error", err)
	}
	l.found[a.String()] = lookupResult{ips: keepOrder(before.ips, oneIPFamily(ips)), failed: err != nil}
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
