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

// exposureInterval is the time between two searches for ticket keys that other users could read.
const exposureInterval = 30 * time.Second

// watchExposure logs one warning when the cluster has ticket keys and other users can connect to one of listeners,
// which are those of -listen. It returns at once if they cannot, or if -private-tickets is set.
func (s *service) watchExposure(ctx context.Context, listeners []net.Listener) {
	var open []string
	for i, l := range listeners {
		// A client of a TLS listener has a certificate, with which it can also ask a node.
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
		return len(addr.String()) > 1 // a socket without a name is an inherited connection
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	return info.Mode()&0o022 != 0 || ok && owner.Uid != 0 && int(owner.Uid) != os.Geteuid()
}
