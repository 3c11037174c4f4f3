// Package lifetime converts a record's exact expiry time to a TTL. Requests and Raft log entries always need the TTL,
// and take 0 to mean no expiry. So every store applies this package to the records that a Go program passes to it.
package lifetime

import (
	"slices"
	"time"

	"github.com/distcache/distcache/wire"
)

// TTL returns the TTL that a write of r asks for, by this machine's clock. An expiry time in the past yields the
// shortest TTL, one millisecond. The caller must still check the result's range.
func TTL(r *wire.Record) time.Duration {
	if !lacksTTL(r) && !r.HasExactExpiry() {
		return r.Timeout
	}
	now, expiry := time.Now().UnixMilli(), r.ExpiresAt
	if r.HasExactExpiry() {
		expiry, _ = r.Expiry(now)
	}
	return max(time.UnixMilli(expiry).Sub(time.UnixMilli(now)), time.Millisecond) // Sub cannot overflow.
}

// FillTTLs returns parts with a TTL in each part that gives only an expiry time. It does not modify its argument.
func FillTTLs(parts []wire.Part) []wire.Part {
	cloned := false
	for i := range parts {
		if !parts[i].Do.SetsExpiry() || !lacksTTL(&parts[i].Record) {
			continue
		}
		if !cloned {
			parts, cloned = slices.Clone(parts), true
		}
		parts[i].Timeout = TTL(&parts[i].Record)
	}
	return parts
}

// lacksTTL reports whether r gives an expiry time but no TTL.
func lacksTTL(r *wire.Record) bool { return r.ExactExpiry && r.ExpiresAt != 0 && r.Timeout == 0 }
