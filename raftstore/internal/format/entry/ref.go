package entry

import (
	"encoding/binary"
	"iter"

	"github.com/distcache/distcache/wire"
)

// A Ref names one version of a record. The Data of an Evict operation is a list of Refs, each with this layout:
//
//	offset size field
//	0      1    database
//	1      8    version
//	9      2    key length
//	11     n    key
type Ref struct {
	DB      uint8
	Version uint64
	Key     []byte
}

const refHeaderSize = 11

// AppendRef appends the encoding of r to dst.
func AppendRef(dst []byte, r Ref) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, r.DB), r.Version)
	return append(binary.BigEndian.AppendUint16(dst, uint16(len(r.Key))), r.Key...)
}

// Refs iterates over the list of Refs in b, and stops at a malformed Ref. The keys alias b.
func Refs(b []byte) iter.Seq[Ref] {
	return func(yield func(Ref) bool) {
		for rest := b; len(rest) >= refHeaderSize && rest[0] < wire.Databases; {
			end := refHeaderSize + int(binary.BigEndian.Uint16(rest[9:]))
			if end > len(rest) || !yield(Ref{rest[0], binary.BigEndian.Uint64(rest[1:]), rest[refHeaderSize:end]}) {
				return
			}
			rest = rest[end:]
		}
	}
}

// validRefs reports whether b is a well-formed list of Refs.
func validRefs(b []byte) bool {
	left := len(b)
	for r := range Refs(b) {
		left -= refHeaderSize + len(r.Key)
	}
	return left == 0
}
