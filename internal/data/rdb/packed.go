package rdb

import (
	"bytes"
	"encoding/binary"
	"iter"
	"strconv"

	"github.com/distcache/distcache/internal/data/collection"
)

// A packing describes one of Redis's two compact formats for small collections: ziplist or listpack. Both consist of a
// header, the elements, and the terminator 0xff.
type packing struct {
	head int // header size in bytes
	next func(*reader) []byte
}

var (
	ziplist  = packing{head: 4 + 4 + 2, next: (*reader).ziplistEntry}
	listpack = packing{head: 4 + 2, next: (*reader).listpackEntry}
)

// open reads a string that holds a ziplist or listpack, and returns a reader for its elements, without the header and
// terminator.
func (r *reader) open(p packing) *reader {
	in := &reader{b: r.text(), quota: r.quota}
	in.take(uint64(p.head))
	if last := len(in.b) - 1; last >= 0 && in.b[last] == 0xff {
		in.b = in.b[:last]
		return in
	}
	r.corrupt = true
	return &reader{}
}

// entries reads a string that holds a ziplist or listpack, and returns an iterator over its elements.
func (r *reader) entries(p packing) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for in := r.open(p); len(in.b) > 0; {
			e := p.next(in)
			if r.corrupt = r.corrupt || in.corrupt; r.corrupt || !yield(e) {
				return
			}
		}
	}
}

// packed reads a ziplist or listpack, and appends its elements to the encoded list, set or hash in value.
func (r *reader) packed(value []byte, p packing) []byte {
	for e := range r.entries(p) {
		value = collection.Append(value, e)
	}
	return value
}

// packedSorted reads a ziplist or listpack of alternating members and scores, and returns it as an encoded sorted set.
func (r *reader) packedSorted(p packing) []byte {
	var all []collection.Element
	var member []byte
	for e := range r.entries(p) {
		if member == nil {
			member = e
			continue
		}
		score, err := strconv.ParseFloat(string(e), 64)
		r.corrupt = r.corrupt || err != nil
		all, member = append(all, collection.Element{Key: member, Score: score}), nil
	}
	r.corrupt = r.corrupt || member != nil
	return r.sorted(all)
}

// quickList reads a Redis quicklist: a list stored as a sequence of ziplists or listpacks. Redis 7 stores a large
// element as a plain string between the listpacks.
func (r *reader) quickList(kind byte) []byte {
	const alone = 1
	value := make([]byte, 0, len(r.b))
	for n := r.length(); n > 0 && !r.corrupt; n-- {
		switch {
		case kind == quickList:
			value = r.packed(value, ziplist)
		case r.length() == alone:
			value = collection.Append(value, r.text())
		default:
			value = r.packed(value, listpack)
		}
	}
	return value
}

// intSet reads a Redis intset: a set of integers that all have the same width.
func (r *reader) intSet() (value []byte) {
	in := reader{b: r.text()}
	size, n := in.little(4), in.little(4)
	isValidWidth := size == 2 || size == 4 || size == 8
	if !isValidWidth || n*size != uint64(len(in.b)) {
		r.corrupt = true
		return nil
	}
	for len(in.b) > 0 {
		value = collection.Append(value, strconv.AppendInt(nil, in.signed(int(size)), 10))
	}
	return value
}

func (r *reader) ziplistEntry() []byte {
	if r.big(1) == 0xfe { // skip the previous entry's length, which takes 1 or 5 bytes
		r.take(4)
	}
	first := r.big(1)
	size := 0 // width of an integer entry in bytes
	switch {
	case first>>6 == 0:
		return r.take(first)
	case first>>6 == 1:
		return r.take(first&0x3f<<8 | r.big(1))
	case first == 0x80:
		return r.take(r.big(4))
	case first > 0xf0 && first < 0xfe:
		return strconv.AppendUint(nil, first-0xf1, 10)
	case first == 0xfe:
		size = 1
	case first == 0xc0:
		size = 2
	case first == 0xf0:
		size = 3
	case first == 0xd0:
		size = 4
	case first == 0xe0:
		size = 8
	default:
		r.corrupt = true
		return nil
	}
	return strconv.AppendInt(nil, r.signed(size), 10)
}

func (r *reader) listpackEntry() (entry []byte) {
	from, first := len(r.b), r.big(1)
	switch {
	case first < 0x80:
		entry = strconv.AppendUint(nil, first, 10)
	case first>>6 == 2:
		entry = r.take(first & 0x3f)
	case first>>5 == 6: // 13-bit signed integer
		entry = strconv.AppendInt(nil, int64((first<<8|r.big(1))<<51)>>51, 10)
	case first>>4 == 14:
		entry = r.take(first&0xf<<8 | r.big(1))
	case first == 0xf0:
		entry = r.take(r.little(4))
	case first <= 0xf3: // signed integer of 2 to 4 bytes
		entry = strconv.AppendInt(nil, r.signed(int(first-0xef)), 10)
	case first == 0xf4:
		entry = strconv.AppendInt(nil, r.signed(8), 10)
	default:
		r.corrupt = true
	}
	r.backlen(from - len(r.b))
	return entry
}

// backlen reads the length suffix of a listpack entry of size bytes, and marks the payload as corrupt if the suffix is
// wrong. For a size such as 16383, which just fills its bytes, older servers write a leading zero byte and newer
// servers do not. backlen accepts both forms.
func (r *reader) backlen(size int) {
	var buf [binary.MaxVarintLen64]byte
	want := appendBacklen(buf[:0], size)
	if want[0] == 0 && len(want) > 1 && len(r.b) > 0 && r.b[0] != 0 {
		want = want[1:]
		want[0] &^= 0x80
	}
	if !bytes.Equal(r.take(uint64(len(want))), want) {
		r.corrupt = true
	}
}

// appendBacklen appends the length suffix of a listpack entry of size bytes, which Redis uses to traverse a listpack
// backwards. Each byte holds 7 bits, and all bytes but the first have the high bit set.
func appendBacklen(dst []byte, size int) []byte {
	n := 1
	// Compute n, the number of bytes needed to store size at 7 bits per byte. The "+1" imitates Redis 7, which already
	// adds a byte for a size such as 16383 that would just fit.
	for size > 127 && size+1 >= 1<<(7*n) {
		n++
	}
	for i := n - 1; i >= 0; i-- {
		b := byte(size >> (7 * i) & 0x7f)
		if i < n-1 {
			b |= 0x80
		}
		dst = append(dst, b)
	}
	return dst
}
