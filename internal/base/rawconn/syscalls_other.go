//go:build !linux

package rawconn

import (
	"net"
	"syscall"
	"time"
)

func read(fd uintptr, b []byte) (int, syscall.Errno) {
	return retryOnEINTR(func() (int, error) { return syscall.Read(int(fd), b) })
}

func write(fd uintptr, b []byte) (int, syscall.Errno) {
	return retryOnEINTR(func() (int, error) { return syscall.Write(int(fd), b) })
}

func retryOnEINTR(call func() (int, error)) (int, syscall.Errno) {
	for {
		n, err := call()
		switch err := err.(type) {
		case nil:
			return n, 0
		case syscall.Errno:
			if err != syscall.EINTR {
				return n, err
			}
		default:
			return n, syscall.EIO
		}
	}
}

// RefuseDescriptors does nothing on systems other than Linux.
func RefuseDescriptors(net.Listener) {}

func setUserTimeout(uintptr, time.Duration) error { return nil }

func unacknowledged(uintptr) int { return 0 }

func peerClosed(fd uintptr) bool {
	var b [1]byte
	n, _, err := syscall.Recvfrom(int(fd), b[:], syscall.MSG_PEEK|syscall.MSG_DONTWAIT)
	return err == nil && n == 0 || err == syscall.ECONNRESET
}
