package main

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/hostcache"
)

// debianOwnAddress is the loopback address that Debian and Ubuntu assign to the machine's own host name in /etc/hosts.
const debianOwnAddress = "127.0.1.1"

// peerLookupTimeout limits the DNS lookups of the other nodes' host names at startup.
const peerLookupTimeout = 2 * time.Second

// A lookupFunc returns the IP addresses of a host.
type lookupFunc func(ctx context.Context, host string) ([]string, error)

// avoidLoopback handles a node whose own host name resolves to a loopback address locally, while other machines resolve
// the name to the real address. A peer listener bound to that name would be unreachable.
//
// With certificates, avoidLoopback changes o.Peer to listen on all interfaces. Without certificates it only logs a
// warning, because listening on all interfaces could expose the cluster to networks that the operator did not name.
// addresses holds the resolved addresses of the host in -peer.
func (o *options) avoidLoopback(ctx context.Context, addresses []string, lookup lookupFunc, log *slog.Logger) {
	host, port, _ := net.SplitHostPort(o.Peer)
	advertised, _, _ := net.SplitHostPort(o.Advertise)
	i := slices.IndexFunc(addresses, isLoopback)
	if i < 0 || isLoopback(host) || !hostcache.SameHost(host, advertised) {
		return
	}
	others := o.otherHosts()
	if len(others) == 0 && !slices.Contains(addresses, debianOwnAddress) || anyLocal(ctx, others, lookup) {
		return // All nodes appear to run on this machine, so a loopback address is fine.
	}
	if !o.tls.Given() {
		log.Warn("this node's own name resolves to a loopback address, which other machines can't reach: set -peer "+
			"to the machine's real address, or correct /etc/hosts", "host", host, "address", addresses[i])
		return
	}
	log.Info("this node's own name resolves to a loopback address, so the peer port listens on all interfaces",
		"host", host, "address", addresses[i])
	o.Peer = ":" + port
}

// otherHosts returns the hosts of the other nodes in -cluster and -join.
func (o *options) otherHosts() (hosts []string) {
	addresses := slices.Clone(o.Join)
	for _, n := range o.Cluster {
		addresses = append(addresses, n.Address)
	}
	for _, a := range addresses {
		if host, _, err := net.SplitHostPort(a); err == nil && a != o.Advertise {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// anyLocal reports whether one of hosts resolves to a loopback address.
func anyLocal(ctx context.Context, hosts []string, lookup lookupFunc) bool {
	ctx, cancel := context.WithTimeout(ctx, peerLookupTimeout)
	defer cancel()
	return slices.ContainsFunc(hosts, func(host string) bool {
		addresses, _ := lookup(ctx, host) // a name that does not resolve yet is assumed to be remote
		return slices.ContainsFunc(addresses, isLoopback)
	})
}

// isLoopback reports whether host is "localhost" or a loopback IP address.
func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.IsLoopback() || strings.EqualFold(host, "localhost")
}
