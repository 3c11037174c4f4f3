package rawconn

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/internal/base/eintr"
)

// HasEmptyQueue reports whether no connection is waiting to be accepted from l. It returns false if that is unknown,
// for example because l is no socket. It does not wait.
func HasEmptyQueue(l net.Listener) (empty bool) {
	socket, ok := l.(syscall.Conn)
	if !ok {
		return false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) { // It fails only if l is closed.
		_ = eintr.Retry(func() error {
			ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
			empty = err == nil && ready == 0
			return err
		})
	})
	return empty
}
