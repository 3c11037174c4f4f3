package sessiond

import (
	"encoding/binary"
	"errors"
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// enableTimestamps asks the kernel to attach a receive timestamp to each datagram on c. The option takes effect after a
// short delay. A datagram that arrives before then appears not to have been queued at all.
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

// queueDelay returns the time from a datagram's arrival until now, based on the kernel's receive timestamp in the
// control messages oob. It returns 0 if there is no timestamp.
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
			case 8: // the timespec layout of 32-bit systems
				return now.Sub(time.Unix(int64(n.Uint32(data)), int64(n.Uint32(data[4:]))))
			}
		}
		oob = rest
	}
	return 0
}
