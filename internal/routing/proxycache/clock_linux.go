package proxycache

import (
	"time"

	"golang.org/x/sys/unix"
)

// HasClock reports whether this system has a clock for leases. Without one, a proxy must cache nothing.
const HasClock = true

// bootTime returns the time since the machine has booted. Unlike Go's monotonic clock, it runs during a suspend.
func bootTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		panic("cannot read CLOCK_BOOTTIME: " + err.Error()) // Every kernel that Go supports has that clock.
	}
	return time.Duration(now.Nano())
}
