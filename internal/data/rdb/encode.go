package rdb

import (
	"encoding/binary"
	"math"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire"
)

// Encode returns the DUMP payload for a stored value of the given kind.
func Encode(kind wire.Type, value []byte) ([]byte, error) {
	b := make([]byte, 1, len(value)+len(value)/8+64)
	switch kind {
	case wire.TypeString:
		b = appendText(b, value)
	case wire.TypeStream:
		s, err := collection.OpenStream(value)
		if err != nil {
			return nil, err
		}
		b[0] = stream7
		b = appendStream(b, s)
	default:
		c, err := collection.Open(kind, value)
		if err != nil {
			return nil, err
		}
		b[0] = map[wire.Type]byte{wire.TypeList: plainList, wire.TypeSet: plainSet, wire.TypeHash: plainHash,
			wire.TypeSortedSet: plainSorted}[kind]
		b = appendLength(b, uint64(c.Len()))
		for _, e := range c.All() {
			b = appendText(b, e.Key)
			switch kind {
			case wire.TypeHash:
				b = appendText(b, e.Value)
			case wire.TypeSortedSet:
				b = binary.LittleEndian.AppendUint64(b, math.Float64bits(e.Score))
			}
		}
	}
	return appendTrailer(b), nil
}

// appendTrailer completes the payload b by appending the format version and the checksum.
func appendTrailer(b []byte) []byte {
	b = binary.LittleEndian.AppendUint16(b, oldestVersion)
	return binary.LittleEndian.AppendUint64(b, checksum(b))
}

func appendText(dst, text []byte) []byte {
	return append(appendLength(dst, uint64(len(text))), text...)
}

func appendLength(dst []byte, n uint64) []byte {
	switch {
	case n < 1<<6:
		return append(dst, byte(n))
	case n < 1<<32:
		return binary.BigEndian.AppendUint32(append(dst, 0x80), uint32(n))
	}
	return binary.BigEndian.AppendUint64(append(dst, 0x81), n)
}
