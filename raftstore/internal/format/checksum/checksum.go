// Package checksum adds CRC-32C checksums to values stored on disk, because the storage libraries do not detect
// corrupted values themselves.
package checksum

import (
	"encoding/binary"
	"hash/crc32"
)

// Size is the size of a checksum in bytes.
const Size = 4

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Of returns the CRC-32C of the concatenation of parts.
func Of(parts ...[]byte) (sum uint32) {
	for _, p := range parts {
		sum = crc32.Update(sum, castagnoli, p)
	}
	return sum
}

// Continue returns the CRC-32C sum updated with the bytes in b.
func Continue(sum uint32, b []byte) uint32 { return crc32.Update(sum, castagnoli, b) }

// Append appends a big-endian checksum to value. The checksum also covers where, the value's location (such as its
// key), so that a misplaced value is detected too.
func Append(value []byte, where ...[]byte) []byte {
	return binary.BigEndian.AppendUint32(value, of(where, value))
}

// Cut verifies and removes the checksum that Append added to summed. where must be the location that was passed to
// Append. ok is false if the checksum does not match.
func Cut(summed []byte, where ...[]byte) (value []byte, ok bool) {
	end := len(summed) - Size
	if end < 0 || of(where, summed[:end]) != binary.BigEndian.Uint32(summed[end:]) {
		return nil, false
	}
	return summed[:end:end], true
}

func of(where [][]byte, value []byte) uint32 {
	return crc32.Update(Of(where...), castagnoli, value)
}
