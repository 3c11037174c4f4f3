package config

import (
	"net/netip"
	"path/filepath"
	"strings"

	"github.com/distcache/distcache/internal/base/hostcache"
	"github.com/distcache/distcache/wire"
)

// CheckNoLoop returns a usage error if the tool is configured to forward requests to itself, which would loop forever.
// That is the case if an address in servers is also one of the listen addresses.
func CheckNoLoop(listen []ListenAddr, servers []wire.Address) error {
	for _, s := range servers {
		for _, l := range listen {
			if reaches(s, l.At) {
				return Usagef("-server %v is the same address as %s %s: requests would loop back to this process", s,
					l.Flag, l.Text)
			}
		}
	}
	return nil
}

// reaches reports whether dialing the first address would connect to a listener bound to the second address. It only
// compares the addresses, and does not dial.
func reaches(server, listen wire.Address) bool {
	switch {
	case server.Network() != listen.Network():
		return false
	case server.Path() != "":
		return filepath.Clean(server.Path()) == filepath.Clean(listen.Path())
	case !samePort(server, listen):
		return false
	case listen.AllInterfaces():
		ip, err := netip.ParseAddr(server.Host())
		return strings.EqualFold(server.Host(), "localhost") || err == nil && ip.IsLoopback()
	}
	return hostcache.SameHost(server.Host(), listen.Host())
}

// samePort reports whether a and b have the same nonzero port and could use the same IP version.
func samePort(a, b wire.Address) bool {
	family, other := a.Family(), b.Family()
	mayShareFamily := family == 0 || other == 0 || family == other
	return a.Port() == b.Port() && a.Port() != 0 && mayShareFamily
}
