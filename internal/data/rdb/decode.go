package rdb

import (
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc64"
	"math"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/wire"
)

var (
	// ErrChecksum is returned when a payload is truncated or has a wrong checksum.
	ErrChecksum = errors.New("DUMP payload version or checksum are wrong")
	// ErrFormat is returned when a payload is malformed or holds an unknown type.
	ErrFormat = errors.New("bad data format")
	// ErrTooLarge is returned when the decoded value would exceed the size limit.
	ErrTooLarge = errors.New("the value would be too large")
)

const (
	oldestVersion = 9  // RDB version of Redis 5, which newer releases can read
	newestVersion = 14 // RDB version of Redis 8.8
	valkeyVersion = 80 // RDB version of Valkey 9; earlier releases of Valkey use the versions of Redis
	trailerSize   = 2 + 8
)

// These are the RDB type codes. Redis has several encodings, each with its own code, for most data types.
const (
	plainString   = 0
	plainList     = 1
	plainSet      = 2
	plainHash     = 4
	plainSorted   = 5
	module        = 7
	ziplistList   = 10
	intSet        = 11
	ziplistSorted = 12
	ziplistHash   = 13
	quickList     = 14 // a list of ziplists
	stream5       = 15
	packedHash    = 16
	packedSorted  = 17
	quickList7    = 18 // Redis 7's list format: small elements are grouped in listpacks, and large ones stand alone
	stream7       = 19
	packedSet     = 20
	stream72      = 21

	valkeyExpiringHash = 22
	expiringHash       = 24
	expiringPackedHash = 25
	stream86           = 26 // adds idempotent producers
	stream88           = 27 // adds pending entries without a consumer
	array              = 28
	keyMetadata        = 243 // precedes the type code of a key to which a module has attached metadata
)

var table = crc64.MakeTable(0x95ac9329ac4bc9b5)

// checksum returns the CRC-64 of b as Redis computes it. Unlike Go's crc64 package, Redis does not invert the initial
// and final values.
func checksum(b []byte) uint64 { return ^crc64.Update(math.MaxUint64, table, b) }

// Decode converts an untrusted DUMP payload to a type and a stored value of at most maxBytes bytes. It calls reserve
// before it allocates memory. If reserve returns an error, Decode returns that error.
func Decode(payload []byte, maxBytes int, reserve func(bytes int) error) (wire.Type, []byte, error) {
	size := len(payload) - trailerSize
	if size < 1 || binary.LittleEndian.Uint64(payload[size+2:]) != checksum(payload[:size+2]) {
		return 0, nil, ErrChecksum
	}
	version := binary.LittleEndian.Uint16(payload[size:])
	// Let decompression produce up to twice maxBytes, because Redis's encoding of a value may be larger than
	// distcache's.
	q := &quota{left: 2 * maxBytes, reserve: reserve, factor: memoryFactor(payload[0])}
	if err := reserve(q.factor * size); err != nil {
		return 0, nil, err
	}
	r := &reader{b: payload[1:size:size], quota: q, isValkey: version >= valkeyVersion}
	kind, value := r.value(payload[0])
	isEmptyCollection := kind != wire.TypeString && len(value) == 0
	switch {
	case q.err != nil:
		return 0, nil, q.err
	case q.left < 0 || len(value) > maxBytes:
		return 0, nil, ErrTooLarge
	case r.corrupt, len(r.b) > 0, isEmptyCollection, !isValid(kind, value):
		return 0, nil, unreadableError(version)
	}
	return kind, value, nil
}

// unreadableError returns the error for a payload of the given RDB version that has a valid checksum, but cannot be
// decoded. A new version alone is no error, because versions add type codes and keep the existing encodings.
func unreadableError(version uint16) error {
	if version <= newestVersion || version == valkeyVersion {
		return ErrFormat
	}
	return UnsupportedError("a new encoding of RDB version " + strconv.Itoa(int(version)))
}

// A quota protects against decompression bombs. It limits the number of bytes to which one DUMP payload may expand
// during decoding.
type quota struct {
	left    int // left is how many more bytes the payload may expand to. It is negative once the quota is exceeded.
	factor  int // bytes of memory to reserve per decoded byte
	reserve func(bytes int) error
	err     error // error returned by reserve, or an UnsupportedError, or nil
}

// memoryFactor returns how many bytes of memory decoding needs per uncompressed payload byte. kind is the payload's RDB
// type code.
func memoryFactor(kind byte) int {
	switch kind {
	case plainString:
		return 1
	case plainList, ziplistList, quickList, quickList7:
		return 4
	case ziplistSorted, packedSorted:
		return 48
	}
	return 16
}

// isValid reports whether a decoded collection is well-formed and, unless it is a list, free of duplicate keys. Strings
// and streams are not checked.
func isValid(kind wire.Type, value []byte) bool {
	if kind == wire.TypeString || kind == wire.TypeStream {
		return true
	}
	c, err := collection.Open(kind, value)
	if kind == wire.TypeList || err != nil {
		return err == nil
	}
	// Every key takes at least 3 bytes, except for the empty key and the 256 one-byte keys. A collection with more
	// elements than that allows must contain duplicates, so reject it without sorting.
	if c.Len() > len(value)/3+256 {
		return false
	}
	// Find duplicate keys by sorting them. A map would need several times as much memory.
	keys := make([][]byte, 0, c.Len())
	for _, e := range c.All() {
		keys = append(keys, e.Key)
	}
	slices.SortFunc(keys, bytes.Compare)
	return len(slices.CompactFunc(keys, bytes.Equal)) == c.Len()
}

// A reader decodes a payload in Redis's RDB format. A read past the end of the input returns an empty result and sets
// the field corrupt.
type reader struct {
	b []byte
	*quota
	isValkey bool // isValkey is true if the payload uses the type codes of Valkey 9 or later.
	corrupt  bool
}

func (r *reader) value(kind byte) (wire.Type, []byte) {
	switch kind {
	case plainString:
		return wire.TypeString, r.text()
	case plainList:
		return wire.TypeList, r.texts(1)
	case plainSet:
		return wire.TypeSet, r.texts(1)
	case plainHash:
		return wire.TypeHash, r.texts(2)
	case plainSorted:
		n := r.length()
		all := make([]collection.Element, 0, min(n, uint64(len(r.b)/(1+8))))
		for ; n > 0 && !r.corrupt; n-- {
			all = append(all, collection.Element{Key: r.text(), Score: math.Float64frombits(r.little(8))})
		}
		return wire.TypeSortedSet, r.sorted(all)
	case ziplistList:
		return wire.TypeList, r.packed(nil, ziplist)
	case ziplistHash:
		return wire.TypeHash, r.packed(nil, ziplist)
	case packedHash:
		return wire.TypeHash, r.packed(nil, listpack)
	case packedSet:
		return wire.TypeSet, r.packed(nil, listpack)
	case intSet:
		return wire.TypeSet, r.intSet()
	case ziplistSorted:
		return wire.TypeSortedSet, r.packedSorted(ziplist)
	case packedSorted:
		return wire.TypeSortedSet, r.packedSorted(listpack)
	case quickList, quickList7:
		return wire.TypeList, r.quickList(kind)
	case stream5, stream7, stream72:
		return wire.TypeStream, r.stream(kind)
	case stream86, stream88:
		r.corrupt = r.isValkey
		return wire.TypeStream, r.stream(kind)
	case module:
		r.refuse(errModule)
		return 0, nil
	}
	return wire.TypeHash, r.laterValue(kind)
}

// take consumes and returns the next n bytes.
func (r *reader) take(n uint64) []byte {
	if n > uint64(len(r.b)) {
		r.b, r.corrupt = nil, true
		return nil
	}
	b := r.b[:n:n]
	r.b = r.b[n:]
	return b
}

// little and big read an unsigned integer of 1 to 8 bytes, in little-endian and big-endian order respectively.

func (r *reader) little(size int) (n uint64) {
	for i, b := range r.take(uint64(size)) {
		n |= uint64(b) << (8 * i)
	}
	return n
}

func (r *reader) big(size int) (n uint64) {
	for _, b := range r.take(uint64(size)) {
		n = n<<8 | uint64(b)
	}
	return n
}

// signed reads a signed little-endian integer of size bytes.
func (r *reader) signed(size int) int64 {
	shift := 64 - 8*size
	return int64(r.little(size)<<shift) >> shift
}

// size reads an RDB length prefix. If special is true, n is not a length but identifies a special string encoding: an
// integer or LZF-compressed data.
func (r *reader) size() (n uint64, special bool) {
	switch first := r.big(1); {
	case first>>6 == 0:
		return first, false
	case first>>6 == 1:
		return first&0x3f<<8 | r.big(1), false
	case first == 0x80:
		return r.big(4), false
	case first == 0x81:
		return r.big(8), false
	case first>>6 == 3:
		return first & 0x3f, true
	}
	r.corrupt = true
	return 0, false
}

// length reads an integer in RDB's length encoding. A special string encoding at this position marks the payload as
// corrupt.
func (r *reader) length() uint64 {
	n, special := r.size()
	r.corrupt = r.corrupt || special
	return n
}

func (r *reader) text() []byte {
	n, special := r.size()
	switch {
	case !special:
		return r.take(n)
	case n < 3: // The string is stored as an integer of 1, 2 or 4 bytes.
		return strconv.AppendInt(nil, r.signed(1<<n), 10)
	case n == 3:
		packed, size := r.length(), r.length()
		return r.decompress(r.take(packed), size)
	}
	r.corrupt = true
	return nil
}

// spend must be called before n more bytes are decoded. It reserves memory for them, and checks that the payload does
// not expand beyond its size limit. It reports whether decoding may continue.
func (r *reader) spend(n uint64) bool {
	if r.corrupt || r.left < 0 || n > uint64(r.left) {
		r.corrupt, r.left = true, -1
	} else if err := r.reserve(r.factor * int(n)); err != nil {
		r.corrupt, r.err = true, err
	} else {
		r.left -= int(n)
	}
	return !r.corrupt
}

// decompress decodes the LZF data in packed, which must expand to exactly size bytes. Each LZF control byte introduces
// either a run of literal bytes or a back-reference to earlier output.
func (r *reader) decompress(packed []byte, size uint64) []byte {
	if !r.spend(size) {
		return nil
	}
	all, in := make([]byte, 0, size), reader{b: packed}
	for len(in.b) > 0 {
		first := in.big(1)
		n := first >> 5
		if n == 0 {
			all = append(all, in.take(first+1)...)
			continue
		}
		if n == 7 {
			n += in.big(1)
		}
		from := len(all) - 1 - int(first&0x1f<<8|in.big(1))
		n += 2
		if from < 0 || in.corrupt || n > size-uint64(len(all)) {
			r.corrupt = true
			return nil
		}
		for i := range int(n) {
			all = append(all, all[from+i])
		}
	}
	r.corrupt = r.corrupt || in.corrupt || uint64(len(all)) != size
	return all
}

// texts reads an element count and that many elements, and returns them as an encoded collection. The parameter is the
// number of strings per element: 2 for a hash, and 1 for a list or set.
func (r *reader) texts(each uint64) []byte {
	value := make([]byte, 0, len(r.b))
	for n := r.length(); n > 0 && !r.corrupt; n-- {
		for range each {
			value = collection.Append(value, r.text())
		}
	}
	return value
}

// sorted encodes the given elements as a sorted set. If a score is NaN, it marks the payload as corrupt.
func (r *reader) sorted(all []collection.Element) []byte {
	for _, e := range all {
		r.corrupt = r.corrupt || math.IsNaN(e.Score)
	}
	return collection.Make(wire.TypeSortedSet, all)
}
