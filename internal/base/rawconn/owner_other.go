//go:build !linux

package rawconn

import "net"

// Process is the process at the other end of a unix socket. It is not known on systems other than Linux.
func PeerProcess(net.Conn) (pid, uid int, ok bool) { return 0, 0, false }
