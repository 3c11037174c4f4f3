package state

import (
	"bytes"
	"hash/maphash"
	"iter"

	"github.com/distcache/distcache/internal/base/internalkey"
	"github.com/distcache/distcache/wire"
)

// A place is where a session's data are.
type place uint8

const (
	inMemory place = iota // not in the file, and no flush has begun to write it
	flushing              // a flush is writing it
	onDisk                // in the file
)

// shortID is how many bytes of an id are kept in its entry. TLS session ids are not longer.
const shortID = 32

// A session is one entry of the index. It has no pointers, so that a million of them are nothing to the garbage
// collector.
type session struct {
	metadata
	next  ref    // in its bucket, or the next free one
	pos   uint32 // in the order of expiry
	size  uint32 // of its data
	idLen uint8
	id    [shortID]byte

	internal bool // the item is an internal record
}

// metadata are what the index knows of an item besides its id.
type metadata struct {
	expiry uint64 // ms since 1970
	seq    uint64 // which operation stored it, see generationOf; 0: the entry is free
	flags  uint32 // of a record
	place  place
	ring   uint8     // that has sealed the data, see ringNumbers
	kind   wire.Type // of a record
}

// bytes is what the session counts for the limit of bytes: its id and its data as they are stored.
func (s *session) bytes() uint64 { return uint64(s.idLen) + uint64(s.size) }

func (s *session) before(o *session) bool {
	return s.expiry < o.expiry || s.expiry == o.expiry && versionOf(s.seq) < versionOf(o.seq)
}

// A ref is the number of an entry; 0 is none. Entries are reused: a ref means the same session only as long as the
// entry's seq is the same.
type ref uint32

const (
	chunkSize = 1 << 12 // entries
	shards    = 1 << 6  // of the table, so that growing one does not take long
)

// An index finds sessions by id, and the one that expires next.
type index struct {
	chunks    []*[chunkSize]session
	used      ref            // entries ever given out
	free      ref            // the first of those that were given back
	long      map[ref]string // what ids have beyond shortID
	seed      maphash.Seed
	table     [shards]shard
	order     []ref      // a heap on (expiry, seq)
	bytes     uint64     // of all ids and data
	expiring  int        // entries with an expiry
	expirySum uint64     // the sum of these, modulo 2^64
	scans     *scanOrder // nil: nobody scans

	internal internalTotals
}

// internalTotals are the share of the internal records in the totals of an index.
type internalTotals struct {
	internalkey.Usage
	expiring  int
	expirySum uint64
}

// A shard has the sessions whose ids have a hash in common with its number.
type shard struct {
	buckets []ref // a power of two of them
	n       int
}

func newIndex() *index {
	x := &index{long: make(map[ref]string), seed: maphash.MakeSeed()}
	for i := range x.table {
		x.table[i].buckets = make([]ref, 8)
	}
	return x
}

func (x *index) len() int { return len(x.order) }

// at is the entry with a number.
func (x *index) at(r ref) *session { return &x.chunks[(r-1)/chunkSize][(r-1)%chunkSize] }

func (x *index) place(id []byte) (*shard, uint64) {
	h := maphash.Bytes(x.seed, id)
	return &x.table[h%shards], h / shards
}

func (s *shard) bucket(h uint64) *ref { return &s.buckets[h%uint64(len(s.buckets))] }

// find gives the session with that id, or 0.
func (x *index) find(id []byte) ref {
	s, h := x.place(id)
	return x.findAt(s, h, id)
}

func (x *index) findAt(s *shard, h uint64, id []byte) ref {
	for r := *s.bucket(h); r != 0; r = x.at(r).next {
		if x.hasID(r, id) {
			return r
		}
	}
	return 0
}

func (x *index) hasID(r ref, id []byte) bool {
	e := x.at(r)
	if int(e.idLen) != len(id) {
		return false
	}
	if len(id) <= shortID {
		return bytes.Equal(e.id[:len(id)], id)
	}
	return bytes.Equal(e.id[:], id[:shortID]) && x.long[r] == string(id[shortID:])
}

// appendID appends a session's id to dst.
func (x *index) appendID(dst []byte, r ref) []byte {
	e := x.at(r)
	dst = append(dst, e.id[:min(int(e.idLen), shortID)]...)
	return append(dst, x.long[r]...)
}

// insert adds a session with data of so many bytes whose id is not there.
func (x *index) insert(id []byte, a metadata, size int) ref {
	s, h := x.place(id)
	return x.insertAt(s, h, id, a, size)
}

// add adds a session unless its id is there.
func (x *index) add(id []byte, a metadata, size int) bool {
	s, h := x.place(id)
	if x.findAt(s, h, id) != 0 {
		return false
	}
	x.insertAt(s, h, id, a, size)
	return true
}

func (x *index) insertAt(s *shard, h uint64, id []byte, a metadata, size int) ref {
	r := x.allocate()
	e := x.at(r)
	*e = session{metadata: a, idLen: uint8(len(id)), size: uint32(size)}
	e.internal = x.scans != nil && internalkey.Is(id) // only records are scanned; a session may have any id
	x.count(e, 1)
	if n := copy(e.id[:], id); n < len(id) {
		x.long[r] = string(id[n:])
	}
	if s.n >= len(s.buckets) {
		x.grow(s)
	}
	s.n++
	b := s.bucket(h)
	e.next, *b = *b, r
	if x.scans != nil {
		x.scans.insert(x, r, id)
	}
	x.order = append(x.order, r)
	e.pos = uint32(len(x.order) - 1)
	x.up(len(x.order) - 1)
	return r
}

// count adds an entry to the totals if by is 1, and subtracts it if by is -1.
func (x *index) count(e *session, by int) {
	expiring, expirySum := 0, uint64(0)
	if e.expiry != never {
		expiring, expirySum = by, e.expiry*uint64(by)
	}
	x.bytes += e.bytes() * uint64(by)
	x.expiring += expiring
	x.expirySum += expirySum
	if e.internal {
		x.internal.Add(by, by*int(e.bytes()))
		x.internal.expiring += expiring
		x.internal.expirySum += expirySum
	}
}

// replace gives an entry another expiry, data of another size, and whatever else is known of it, but for the id.
func (x *index) replace(r ref, a metadata, size int) {
	e := x.at(r)
	x.count(e, -1)
	e.metadata, e.size = a, uint32(size)
	x.count(e, 1)
	i := int(e.pos)
	x.down(i)
	x.up(i)
}

// resize notes that a session's data have another size.
func (x *index) resize(r ref, size int) {
	e := x.at(r)
	x.count(e, -1)
	e.size = uint32(size)
	x.count(e, 1)
}

// take finds a free entry.
func (x *index) allocate() ref {
	if r := x.free; r != 0 {
		x.free = x.at(r).next
		return r
	}
	if int(x.used) == len(x.chunks)*chunkSize {
		x.chunks = append(x.chunks, new([chunkSize]session))
	}
	x.used++
	return x.used
}

// grow doubles a shard's buckets.
func (x *index) grow(s *shard) {
	old := s.buckets
	s.buckets = make([]ref, 2*len(old))
	var id []byte
	for _, r := range old {
		for r != 0 {
			e := x.at(r)
			next := e.next
			id = x.appendID(id[:0], r)
			b := s.bucket(maphash.Bytes(x.seed, id) / shards)
			e.next, *b = *b, r
			r = next
		}
	}
}

// remove takes a session out; its entry will be another's.
func (x *index) remove(r ref) {
	e := x.at(r)
	var buf [256]byte
	id := x.appendID(buf[:0], r)
	s, h := x.place(id)
	if x.scans != nil {
		x.scans.remove(r, id)
	}
	p := s.bucket(h)
	for *p != r {
		p = &x.at(*p).next
	}
	*p = e.next
	s.n--
	x.count(e, -1)
	if int(e.idLen) > shortID {
		delete(x.long, r)
	}
	i, last := int(e.pos), len(x.order)-1
	x.swap(i, last)
	x.order = x.order[:last]
	if i < last {
		x.down(i)
		x.up(i)
	}
	*e = session{next: x.free}
	x.free = r
}

// next is the session that expires first, or 0.
func (x *index) next() ref {
	if len(x.order) == 0 {
		return 0
	}
	return x.order[0]
}

// nextOfClients is like next, but skips internal records. Its cost grows with the number of internal records that
// expire before the result.
func (x *index) nextOfClients() ref { return x.firstOfClients(0) }

// firstOfClients returns the earliest item that is not internal at or below position i of the heap, or 0.
func (x *index) firstOfClients(i int) ref {
	if i >= len(x.order) {
		return 0
	}
	if r := x.order[i]; !x.at(r).internal {
		return r
	}
	left, right := x.firstOfClients(2*i+1), x.firstOfClients(2*i+2)
	if left == 0 || right != 0 && x.at(right).before(x.at(left)) {
		return right
	}
	return left
}

// until gives the sessions that expire at a time or before, in no order.
func (x *index) expiringBy(expiry uint64) iter.Seq[ref] {
	return func(yield func(ref) bool) { x.walk(0, expiry, yield) }
}

// walk visits what is below a place in the heap, where nothing expires before what is at the place.
func (x *index) walk(i int, expiry uint64, yield func(ref) bool) bool {
	return i >= len(x.order) || x.at(x.order[i]).expiry > expiry ||
		yield(x.order[i]) && x.walk(2*i+1, expiry, yield) && x.walk(2*i+2, expiry, yield)
}

func (x *index) less(i, j int) bool { return x.at(x.order[i]).before(x.at(x.order[j])) }

func (x *index) swap(i, j int) {
	x.order[i], x.order[j] = x.order[j], x.order[i]
	x.at(x.order[i]).pos, x.at(x.order[j]).pos = uint32(i), uint32(j)
}

func (x *index) up(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if !x.less(i, parent) {
			return
		}
		x.swap(i, parent)
		i = parent
	}
}

func (x *index) down(i int) {
	for {
		first := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(x.order); child++ {
			if x.less(child, first) {
				first = child
			}
		}
		if first == i {
			return
		}
		x.swap(i, first)
		i = first
	}
}
