// Package scanorder defines the order in which the stores scan keys, and how much one step of a scan may return.
//
// Keys are ordered by a hash that is the same in all processes, and a cursor is a position in that order. So any node
// can continue a scan. A transaction can also place its own uncommitted keys in the right step of a scan.
package scanorder

import "math"

// CursorBits is the number of bits in a cursor. JavaScript clients would round a number of more than 53 bits.
const CursorBits = 48

// Hash returns the FNV-1a hash of key, mixed by the finalizer of MurmurHash3 so that its high bits are well
// distributed. Nodes of different releases continue each other's scans, so it must not change.
func Hash[K string | []byte](key K) uint64 {
	h := uint64(14695981039346656037)
	for i := range len(key) {
		h = (h ^ uint64(key[i])) * 1099511628211
	}
	h ^= h >> 33
	h *= 0xff51afd7ed558ccd
	h ^= h >> 33
	h *= 0xc4ceb9fe1a85ec53
	return h ^ h>>33
}

// Position returns the position of key in the scan order. A scan step that starts at cursor and returns the cursor next
// covers the positions in [cursor, next).
func Position(key string) uint64 { return Hash(key) >> (64 - CursorBits) }

// All is a special count for a scan: it asks for all remaining keys in one atomic step. The step still stops early if
// it reaches MaxExamined or MaxBytes, or if a custom store does not support All.
const All = math.MaxInt32

const (
	// MaxExamined limits how many records one scan step examines, because writes are blocked while the step runs.
	MaxExamined = 1 << 20
	// MaxBytes limits the total [Cost] of the keys that one scan step returns, so that they fit into one response.
	// MaxBytes and MaxExamined are checked only between hash buckets.
	MaxBytes = 4 << 20
)

// Cost returns the number of bytes that a key of length keyLen counts toward MaxBytes.
func Cost(keyLen int) int { return keyLen + 16 }
