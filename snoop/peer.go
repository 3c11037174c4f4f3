package snoop

import (
	"fmt"
	"net"

	"github.com/distcache/distcache/internal/base/rawconn"
)

// peer describes the remote end of nc: the process and user ID for a Unix socket, and otherwise the address.
func peer(nc net.Conn) string {
	if pid, uid, ok := rawconn.PeerProcess(nc); ok && pid > 0 {
		return fmt.Sprintf("process %d of user %d", pid, uid)
	}
	return address(nc)
}

// address returns the remote address of nc, or "a local process" for a Unix socket client, which has no address.
func address(nc net.Conn) string {
	if a := nc.RemoteAddr(); a != nil && a.String() != "" && a.String() != "@" {
		return a.String()
	}
	return "a local process"
}
