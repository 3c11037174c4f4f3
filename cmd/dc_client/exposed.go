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

// watchExposure logs one warning if the cluster has TLS ticket keys and other users can connect to any of listeners,
// the sockets of -listen. It returns immediately if other users cannot connect, or if -private-tickets is set.
func (s *service) watchExposure(ctx context.Context, listeners []net.Listener) {
	var open []string
	for i, l := range listeners {
		// TLS listeners expose nothing new: their clients have certificates, and so could read the keys directly from a
		// node.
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
		return len(addr.String()) > 1 // an unnamed socket is an inherited connection, so it is private
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	return info.Mode()&0o022 != 0 || ok && owner.Uid != 0 && int(owner.Uid) != os.Geteuid()
}
