package main

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/hostcache"
	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
)

// certLookupTimeout limits all DNS lookups of the hosts in the certificate together.
const certLookupTimeout = 2 * time.Second

// warnUncoveredHosts logs a warning for each host that clients are expected to use for this node, but that the node's
// certificate does not include. Call it after loadCerts. It ignores the peer port, because nodes verify each other's
// node names, not their hosts.
func (o *options) warnUncoveredHosts(ctx context.Context, log *slog.Logger) {
	o.warnUncoveredHostsOf(ctx, net.InterfaceAddrs, log)
}

// warnUncoveredHostsOf is warnUncoveredHosts for a machine whose addresses the function interfaces returns.
//
// A lookup that fails, in DNS or of the interfaces, causes no warning, because its result might have matched the
// certificate. The response "no such host" is a result, not a failure.
func (o *options) warnUncoveredHostsOf(ctx context.Context, interfaces func() ([]net.Addr, error), log *slog.Logger) {
	lookups, cancel := context.WithTimeout(ctx, certLookupTimeout)
	defer cancel()
	resolver := cmp.Or[hostcache.Resolver](o.resolver, system.Current())
	warned := map[string]bool{}
	warn := func(flag string, at wire.Address, host string, err error) {
		if err != nil && !warned[host] && ctx.Err() == nil {
			warned[host] = true
			config.WarnRefusable(log, flag, at, err)
		}
	}
	advertised, _, _ := net.SplitHostPort(o.Advertise)
	for _, l := range o.tls.Listeners() {
		var failure error // the first lookup that has failed for this listener
		e := tlsconf.Endpoint{Host: l.At.Host(), Resolve: func(host string) []netip.Addr {
			found, err := lookupAddresses(lookups, resolver, host)
			failure = cmp.Or(failure, err)
			return found
		}}
		if l.At.AllInterfaces() {
			e.Host = advertised
			e.Others, failure = machineAddresses(interfaces)
		}
		mismatch := o.tls.Source().CheckEndpoint(e)
		if failure != nil {
			log.Debug("cannot compare the certificate with this machine's addresses", "error", failure)
			continue
		}
		warn(l.Flag, l.At, e.Host, mismatch)
	}
	for _, at := range o.Redis {
		if at.Secure() {
			warn("-redis-advertise", at, at.Host(), o.tls.Source().CheckEndpoint(tlsconf.Endpoint{Host: at.Host()}))
		}
	}
}

// lookupAddresses returns the addresses of a host name or IP address. A name that does not exist has no addresses, and
// is not an error.
func lookupAddresses(ctx context.Context, resolver hostcache.Resolver, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	found, err := resolver.LookupNetIP(ctx, "ip", host)
	if dns, ok := errors.AsType[*net.DNSError](err); ok && dns.IsNotFound {
		return nil, nil
	}
	for i, ip := range found {
		found[i] = ip.Unmap()
	}
	return found, err
}

// machineAddresses returns the addresses that the function interfaces lists, except for loopback addresses.
func machineAddresses(interfaces func() ([]net.Addr, error)) (all []netip.Addr, err error) {
	networks, err := interfaces()
	for _, network := range networks {
		if p, err := netip.ParsePrefix(network.String()); err == nil && !p.Addr().IsLoopback() {
			all = append(all, p.Addr())
		}
	}
	return all, err
}
