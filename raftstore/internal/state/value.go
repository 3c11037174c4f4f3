package state

import (
	"encoding/binary"
	"slices"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/format/checksum"
	"github.com/distcache/distcache/wire"
)

// Every record in the file except the format ends with the CRC-32C of its key and value, because bbolt does not detect
// a changed byte within a page. The value of a session is the length of its id in one byte, plus sealedBit if the data
// are sealed, the id, and the data. The value of a record begins with recordMark, or with typeMark and its type in one
// byte if it is no string; sealedBit is added to the mark as well. Then come the length of its key in one byte, its
// flags in four, the key and the data.
const (
	sealedBit  = 0x80
	recordMark = 0x7f // this and typeMark are more than the length of any session's id
	typeMark   = 0x7e
)

const recordHead = 1 + 4 // of a record's value, between the mark, or the type, and the key

// An item is a session or a record as its value has it.
type item struct {
	record bool
	sealed bool
	flags  uint32    // of a record
	kind   wire.Type // of a record
	id     []byte    // or the record's key
	data   []byte
}

// makeValue makes the value of an item, with room for the checksum, which recordOf adds.
func makeValue(x item) []byte {
	v := make([]byte, 0, 2+recordHead+len(x.id)+len(x.data)+checksum.Size)
	switch {
	case !x.record:
		v = append(v, byte(len(x.id)))
	case x.kind == wire.TypeString:
		v = append(v, recordMark)
	default:
		v = append(v, typeMark, byte(x.kind))
	}
	if x.record {
		v = binary.BigEndian.AppendUint32(append(v, byte(len(x.id))), x.flags)
	}
	if x.sealed {
		v[0] |= sealedBit
	}
	return append(append(v, x.id...), x.data...)
}

// itemOf reads a value; ok is false if it is none. The item's id and data are parts of the value.
func itemOf(v []byte) (x item, ok bool) {
	if len(v) < 1 {
		return x, false
	}
	x.sealed = v[0]&sealedBit != 0
	n, maxID, minData := int(v[0]&^sealedBit), wire.MaxID, 1
	v = v[1:]
	if n == typeMark && len(v) > 0 {
		if x.kind, v = wire.Type(v[0]), v[1:]; x.kind == wire.TypeString {
			return x, false
		}
		n = recordMark
	}
	if n == recordMark {
		if len(v) < recordHead {
			return x, false
		}
		x.record, x.flags = true, binary.BigEndian.Uint32(v[1:])
		n, maxID, minData = int(v[0]), wire.MaxKey, 0
		v = v[recordHead:]
	}
	if n == 0 || n > maxID || len(v) < n+minData {
		return x, false
	}
	x.id, x.data = v[:n:n], v[n:len(v):len(v)]
	return x, true
}

// dataOf is the data in a value that makeValue made.
func dataOf(v []byte) []byte {
	x, _ := itemOf(v)
	return x.data
}

// recordOf makes the record of a value that makeValue made. Other goroutines may read the value meanwhile.
func recordOf(key [keySize]byte, value []byte) []byte {
	return checksum.Append(value, key[:])
}

// readRecord reads a record, as recordOf made it. ok is false if it is not as it was written.
func readRecord(key, record []byte) (x item, ok bool) {
	v, ok := checksum.Cut(record, key)
	if !ok {
		return x, false
	}
	return itemOf(v)
}

// putMeta stores a record of the meta bucket.
func putMeta(meta *bbolt.Bucket, key, value []byte) error {
	return meta.Put(key, checksum.Append(slices.Clip(value), key))
}
