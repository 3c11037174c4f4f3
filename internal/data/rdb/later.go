package rdb

import "github.com/distcache/distcache/internal/data/collection"

// This file reads the additions of Redis 7.4, Redis 8 and Valkey 9. A payload that uses one of their encodings is
// accepted as long as it does not use a feature that distcache lacks.

// An UnsupportedError is returned when a valid payload uses a feature that distcache cannot represent. Its value names
// the feature.
type UnsupportedError string

func (e UnsupportedError) Error() string {
	return "the DUMP payload uses " + string(e) + ", which is not supported"
}

const (
	errFieldExpiry = UnsupportedError("hash field expiry (HEXPIRE)")
	errReleased    = UnsupportedError("stream entries that are pending without a consumer (XNACK)")
	errIdempotent  = UnsupportedError("idempotent stream producers (XADD IDMP)")
	errModule      = UnsupportedError("a module's data type, such as JSON, a Bloom filter or a vector set")
	errArray       = UnsupportedError("the array data type (ARSET)")
	errKeyMetadata = UnsupportedError("a module's key metadata")
)

// refuse stops decoding because the payload uses an unsupported feature. It does nothing if the payload is corrupt.
func (r *reader) refuse(feature UnsupportedError) {
	if !r.corrupt {
		r.corrupt, r.err = true, feature
	}
}

// laterValue reads a hash in an encoding that was added after Redis 7.2, and refuses the other data types added since.
// Redis and Valkey assign these type codes independently.
func (r *reader) laterValue(kind byte) []byte {
	switch {
	case r.isValkey && kind == valkeyExpiringHash, !r.isValkey && kind == expiringHash:
		return r.expiringHash(kind)
	case !r.isValkey && kind == expiringPackedHash:
		return r.expiringPackedHash()
	case !r.isValkey && kind == array:
		r.refuse(errArray)
	case !r.isValkey && kind == keyMetadata:
		r.refuse(errKeyMetadata)
	}
	r.corrupt = true
	return nil
}

// expiringHash reads a hash in which each field has an expiry time. Redis writes the earliest time first, and a time
// before each field, with 0 for none. Valkey writes a time after each value, with -1 for none.
func (r *reader) expiringHash(kind byte) (value []byte) {
	if kind == expiringHash {
		r.take(8)
	}
	for n := r.length(); n > 0 && !r.corrupt; n-- {
		expires := kind == expiringHash && r.length() != 0
		value = collection.Append(collection.Append(value, r.text()), r.text())
		if expires || kind == valkeyExpiringHash && r.signed(8) != -1 {
			r.refuse(errFieldExpiry)
		}
	}
	return value
}

// expiringPackedHash reads the earliest expiry time of a hash, and a listpack of fields, values and expiry times, with
// 0 for none. Redis keeps this encoding after the last expiry time has been removed.
func (r *reader) expiringPackedHash() (value []byte) {
	r.take(8)
	n := 0
	for e := range r.entries(listpack) {
		n++
		if n%3 != 0 {
			value = collection.Append(value, e)
		} else if string(e) != "0" {
			r.refuse(errFieldExpiry)
		}
	}
	r.corrupt = r.corrupt || n%3 != 0
	return value
}

// releasedEntries reads the list of a consumer group's pending entries that have no consumer, which must be empty.
func (r *reader) releasedEntries() {
	if r.length() > 0 {
		r.refuse(errReleased)
	}
}

// producers reads a stream's record of idempotent producers, which must not list any producer.
func (r *reader) producers() {
	r.length() // Skip how long, and how many, message IDs are remembered.
	r.length()
	if r.length() > 0 {
		r.refuse(errIdempotent)
	}
	r.length() // Skip the statistics of added and duplicate messages.
	r.length()
}
