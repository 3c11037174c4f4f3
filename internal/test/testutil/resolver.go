package testutil

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"
)

// A Resolver is a fake name server with the method LookupNetIP of [net.Resolver]. The zero value knows no names. It is
// safe for concurrent use.
type Resolver struct {
	mu      sync.Mutex
	hosts   map[string][]netip.Addr
	fault   DNSFault
	lookups int
}

// A DNSFault makes each lookup take the time Delay, and then fail with Err unless Err is nil.
type DNSFault struct {
	Delay time.Duration
	Err   error
}

// DNSFaults lists the ways in which a name server fails, by name.
var DNSFaults = map[string]DNSFault{
	"SERVFAIL": {Err: &net.DNSError{Err: "server misbehaving", IsTemporary: true}},
	"NXDOMAIN": {Err: &net.DNSError{Err: "no such host", IsNotFound: true}},
	"silent":   {Delay: 20 * time.Second, Err: &net.DNSError{Err: "i/o timeout", IsTimeout: true}},
	"slow":     {Delay: 8 * time.Second},
}

// Set replaces the IP addresses of host.
func (r *Resolver) Set(host string, addresses ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.hosts == nil {
		r.hosts = make(map[string][]netip.Addr)
	}
	r.hosts[host] = nil
	for _, a := range addresses {
		r.hosts[host] = append(r.hosts[host], netip.MustParseAddr(a))
	}
}

// Fail applies fault to all later lookups. The zero DNSFault repairs the name server.
func (r *Resolver) Fail(fault DNSFault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = fault
}

// Lookups returns the number of lookups that have begun.
func (r *Resolver) Lookups() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lookups
}

// LookupNetIP returns the addresses of host that belong to the network "ip", "ip4" or "ip6".
func (r *Resolver) LookupNetIP(ctx context.Context, network, host string) (found []netip.Addr, err error) {
	r.mu.Lock()
	r.lookups++
	all, fault := r.hosts[host], r.fault
	r.mu.Unlock()
	if fault.Delay > 0 {
		select {
		case <-time.After(fault.Delay):
		case <-ctx.Done():
		}
	}
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if fault.Err != nil {
		return nil, fault.Err
	}
	for _, ip := range all {
		if network == "ip" || ip.Is4() == (network == "ip4") {
			found = append(found, ip)
		}
	}
	if len(found) == 0 {
		return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	return found, nil
}
