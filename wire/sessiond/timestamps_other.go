//go:build !linux

package sessiond

import (
	"net"
	"time"
)

func enableTimestamps(*net.UDPConn) error { return nil }

func queueDelay([]byte, time.Time) time.Duration { return 0 }
