package main

import (
	"context"
	"net"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/tls/tickets"
)

// exposureInterval is how often dc_client checks whether the cluster has TLS ticket keys that other local users could
// read through the proxy.
const exposureInterval = 30 * time.Second

// watchExposure logs one warning if other users could read the cluster's TLS ticket keys through this proxy. listeners
// holds the sockets of -listen. watchExposure returns immediately if other users cannot connect to them, or if
// -private-tickets is set.
func (s *service) watchExposure(ctx context.Context, listeners []net.Listener) {
	var open []string
	for i, l := range listeners {
		// Skip TLS listeners. Their clients have certificates, so they could read the ticket keys directly from a node
		// anyway.
		if !s.opts.listen[i].Secure() && openToOthers(l.Addr()) {
			open = append(open, l.Addr().String())
		}
	}
	if s.opts.tickets.private || len(open) == 0 {
		return
	}
	if tickets.AwaitSet(ctx, s.proxy, exposureInterval) {
		s.log.Warn("other users can read and replace the cluster's ticket keys through this proxy: set "+
			"-private-tickets, unless its clients are Go programs or Caddy that need the keys",
			"listen", strings.Join(open, ", "))
	}
}

// openToOthers reports whether users other than root and this process's user may be able to connect to a listener.
func openToOthers(addr net.Addr) bool {
	if addr.Network() != "unix" {
		return addr.Network() == "tcp"
	}
	info, err := os.Stat(addr.String())
	if err != nil {
		// The socket has no file whose permissions could be checked. If it has a name, assume that other users can
		// connect. If it has none, it is a connection inherited from the parent process, and so is private.
		return len(addr.String()) > 1
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	isWritableByOthers := info.Mode()&0o022 != 0
	belongsToOtherUser := ok && owner.Uid != 0 && int(owner.Uid) != os.Geteuid()
	return isWritableByOthers || belongsToOtherUser
}
