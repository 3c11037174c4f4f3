package memcache

import (
	"math"
	"time"

	"github.com/distcache/distcache/wire"
)

// alreadyExpired is a sentinel TTL for a record that expires immediately, because the client gave a negative expiry or
// a time in the past.
const alreadyExpired time.Duration = -1

// maxRelativeExpiry is the largest expiry, in seconds (30 days), that memcached treats as relative. A larger expiry is
// a Unix timestamp.
const maxRelativeExpiry = 30 * 24 * 60 * 60

// minWrappedExpiry is a Unix time in February 2103. See parseExpiry.
const minWrappedExpiry = 4_200_000_000

// parseExpiry parses the expiry of a text or meta command. pylibmc prints a negative expiry as an unsigned 32-bit
// number, which memcached reads as negative again. parseExpiry does so only from minWrappedExpiry on, so that times
// after 2038 stay valid. In the binary protocol, memcached takes no expiry for negative.
func parseExpiry(word []byte) (expiry int64, ok bool) {
	expiry, ok = parseInt(word)
	if expiry >= minWrappedExpiry && expiry <= math.MaxUint32 {
		expiry = int64(int32(expiry))
	}
	return expiry, ok
}

// A lifetime says when a record expires.
type lifetime struct {
	ttl time.Duration // ttl is 0 for no expiry, and alreadyExpired for an expiry in the past.
	// deadline is the expiry time in Unix milliseconds, or 0 if the client gave no timestamp. The store keeps it even
	// if the write is late.
	deadline int64
}

// lifetimeOf converts a memcached expiry, which is a number of seconds or a Unix timestamp, at the time now.
func lifetimeOf(expiry int64, now time.Time) lifetime {
	switch {
	case expiry < 0, expiry > maxRelativeExpiry && expiry <= now.Unix():
		return lifetime{ttl: alreadyExpired}
	case expiry <= maxRelativeExpiry:
		return lifetime{ttl: time.Duration(expiry) * time.Second}
	case expiry-now.Unix() >= int64(wire.MaxRecordTimeout/time.Second): // A time.Duration could overflow.
		return lifetime{ttl: wire.MaxRecordTimeout}
	}
	return lifetime{time.Duration(1000*expiry-now.UnixMilli()) * time.Millisecond, 1000 * expiry}
}

// applyTo gives r the lifetime l.
func (l lifetime) applyTo(r *wire.Record) {
	r.Timeout = l.ttl
	r.ExpiresAt = l.deadline
	r.ExactExpiry = l.deadline != 0
}
