package sessiond

import (
	"encoding/binary"
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// enableTimestamps has the kernel say when each datagram has arrived. The kernel begins with that a moment later: datagrams
// that arrived before count as new.
func enableTimestamps(c *net.UDPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var failed error
	err = raw.Control(func(fd uintptr) {
		failed = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1)
	})
	return errors.Join(err, failed)
}

// waited is how long ago a datagram arrived, by what the kernel says of it: a time in seconds and nanoseconds. It is 0
// if that is not known.
func queueDelay(oob []byte, now time.Time) time.Duration {
	for len(oob) > 0 {
		header, data, rest, err := unix.ParseOneSocketControlMessage(oob)
		if err != nil {
			return 0
		}
		if header.Level == unix.SOL_SOCKET && header.Type == unix.SCM_TIMESTAMPNS {
			switch n := binary.NativeEndian; len(data) {
			case 16:
				return now.Sub(time.Unix(int64(n.Uint64(data)), int64(n.Uint64(data[8:]))))
			case 8: // of a 32-bit system
				return now.Sub(time.Unix(int64(n.Uint32(data)), int64(n.Uint32(data[4:]))))
			}
		}
		oob = rest
	}
	return 0
}
