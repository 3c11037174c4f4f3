//go:build !linux

package proxycache

import "time"

// HasClock reports whether this system has a clock for leases. Without one, a proxy must cache nothing.
const HasClock = false

func bootTime() time.Duration { return 0 }
