//go:build !linux

package rawconn

import "net"

// PeerProcess would return the process ID and user ID of a Unix socket's peer. Only Linux supports this, so ok is
// always false here.
func PeerProcess(net.Conn) (pid, uid int, ok bool) { return 0, 0, false }
