package rawconn

import (
	"net"

	"golang.org/x/sys/unix"
)

// PeerProcess returns the process ID and user ID of the peer of a Unix socket, as of the peer's connect or listen call.
// ok is false if c is not a Unix socket or the credentials are unavailable.
func PeerProcess(c net.Conn) (pid, uid int, ok bool) {
	if wrapped, is := c.(*Conn); is {
		c = wrapped.Conn
	}
	u, isUnix := c.(*net.UnixConn)
	if !isUnix {
		return 0, 0, false
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return 0, 0, false
	}
	var cred *unix.Ucred
	if raw.Control(func(fd uintptr) {
		cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	}) != nil || err != nil {
		return 0, 0, false
	}
	return int(cred.Pid), int(cred.Uid), true
}
