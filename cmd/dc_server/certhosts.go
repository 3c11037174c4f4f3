package main

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/base/hostcache"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// certLookupTimeout limits all DNS lookups of the hosts in the certificate together.
const certLookupTimeout = 2 * time.Second

// warnUncoveredHosts logs a warning for each host at which clients are expected to reach this node, but would refuse
// its certificate. Call it after loadCerts. It ignores the peer port, because nodes verify each other's node names, not
// their hosts.
func (o *options) warnUncoveredHosts(ctx context.Context, log *slog.Logger) {
	lookups, cancel := context.WithTimeout(ctx, certLookupTimeout)
	defer cancel()
	resolver := cmp.Or[hostcache.Resolver](o.resolver, net.DefaultResolver)
	resolve := func(host string) []netip.Addr {
		found, _ := resolver.LookupNetIP(lookups, "ip", host) // A name that does not resolve leads nowhere.
		for i, ip := range found {
			found[i] = ip.Unmap()
		}
		return found
	}
	warned := map[string]bool{}
	check := func(flag string, at wire.Address, e tlsconf.Endpoint) {
		if err := o.tls.Source().CheckEndpoint(e); err != nil && !warned[e.Host] && ctx.Err() == nil {
			warned[e.Host] = true
			config.WarnRefusable(log, flag, at, err)
		}
	}
	advertised, _, _ := net.SplitHostPort(o.Advertise)
	for _, l := range o.tls.Listeners() {
		e := tlsconf.Endpoint{Host: l.At.Host(), Resolve: resolve}
		if l.At.AllInterfaces() {
			e.Host, e.Others = advertised, machineAddresses()
		}
		check(l.Flag, l.At, e)
	}
	for _, at := range o.Redis {
		if at.Secure() {
			check("-redis-advertise", at, tlsconf.Endpoint{Host: at.Host()})
		}
	}
}

// machineAddresses returns the addresses of this machine's network interfaces, except for loopback addresses. It
// returns nil if the system does not list them.
func machineAddresses() (all []netip.Addr) {
	networks, _ := net.InterfaceAddrs()
	for _, network := range networks {
		if p, err := netip.ParsePrefix(network.String()); err == nil && !p.Addr().IsLoopback() {
			all = append(all, p.Addr())
		}
	}
	return all
}
