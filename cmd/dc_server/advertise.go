package main

import (
	"net"
	"slices"
	"strconv"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/routing/topology"
	"github.com/distcache/distcache/wire"
)

// reachableAt returns the address at which another machine reaches the given listener, and false if there is none. If
// the listener is on all interfaces, the result has the host of advertise, the node's advertised peer address.
func reachableAt(listener wire.Address, advertise string) (wire.Address, bool) {
	peer, _ := wire.ParseAddress("IP:" + advertise)
	host, prefix := listener.Host(), "IP:"
	if listener.AllInterfaces() {
		host = peer.Host()
	}
	if listener.Secure() {
		prefix = "TLS:"
	}
	at, err := wire.ParseAddress(prefix + net.JoinHostPort(host, strconv.Itoa(int(listener.Port()))))
	isHiddenFromPeers := listener.Loopback() && !peer.Loopback()
	return at, err == nil && topology.Dialable(at) && !isHiddenFromPeers
}

// statusPageURL returns the URL at which a browser on another machine can reach this node's status page, or "" if there
// is none. A browser that shows another node's page switches to this URL if that node goes down.
func statusPageURL(admins []wire.Address, advertise string) string {
	for _, a := range admins {
		if at, ok := reachableAt(a, advertise); ok {
			scheme := "http://"
			if at.Secure() {
				scheme = "https://"
			}
			return scheme + net.JoinHostPort(at.Host(), strconv.Itoa(int(at.Port()))) + "/"
		}
	}
	return ""
}

// redisAddresses returns the addresses that Sentinel clients can be given for this node. The addresses of
// -redis-advertise come first, and then the addresses of the -redis listeners. A node without a peer port needs no such
// address, because it gives each client the address to which that client has connected.
func (o *options) redisAddresses() []wire.Address {
	all := slices.Clone(o.Redis)
	for _, listener := range o.front.Redis() {
		if at, ok := reachableAt(listener, o.Advertise); ok && o.Peer != "" {
			all = append(all, at)
		}
	}
	return all
}

// checkRedisAdvertise returns a usage error if clients could not use an address of -redis-advertise.
func (o *options) checkRedisAdvertise() error {
	for i, at := range o.Redis {
		sameKind := func(other wire.Address) bool { return other.Secure() == at.Secure() }
		switch {
		case len(o.front.Redis()) == 0:
			return config.Usagef("-redis-advertise has no effect without -redis")
		case !topology.Dialable(at):
			return config.Usagef("-redis-advertise %s needs a host and a port that clients can connect to", at)
		case !slices.ContainsFunc(o.front.Redis(), sameKind):
			return config.Usagef("-redis-advertise %s matches no -redis listener: write TLS:HOST:PORT for a listener "+
				"with TLS, and IP:HOST:PORT for a listener without", at)
		case slices.ContainsFunc(o.Redis[:i], sameKind):
			return config.Usagef("-redis-advertise takes at most one address with TLS and one without")
		}
	}
	return nil
}
