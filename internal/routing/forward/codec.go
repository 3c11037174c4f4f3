package forward

import "encoding/binary"

// A Writer encodes the fields of a message. Numbers and booleans are unsigned varints. Strings and lists start with
// their length.
type Writer []byte

func (w *Writer) Uint(n uint64) { *w = binary.AppendUvarint(*w, n) }
func (w *Writer) Int(n int)     { w.Uint(uint64(n)) }

func (w *Writer) Bool(b bool) {
	if b {
		w.Uint(1)
	} else {
		w.Uint(0)
	}
}

func (w *Writer) Bytes(b []byte) {
	w.Int(len(b))
	*w = append(*w, b...)
}

func (w *Writer) Text(s string) {
	w.Int(len(s))
	*w = append(*w, s...)
}

func (w *Writer) List(list [][]byte) {
	w.Int(len(list))
	for _, b := range list {
		w.Bytes(b)
	}
}

// A Reader decodes what a [Writer] has encoded. After an invalid field, all methods return zero values.
type Reader struct {
	rest   []byte
	failed bool
}

// NewReader returns a Reader of b. The byte slices that it returns alias b.
func NewReader(b []byte) *Reader { return &Reader{rest: b} }

// Done reports whether all fields were valid, and no input is left.
func (r *Reader) Done() bool { return !r.failed && len(r.rest) == 0 }

func (r *Reader) fail() { r.rest, r.failed = nil, true }

func (r *Reader) Uint() uint64 {
	n, size := binary.Uvarint(r.rest)
	if size <= 0 {
		r.fail()
		return 0
	}
	r.rest = r.rest[size:]
	return n
}

// Int reads a number from 0 to limit.
func (r *Reader) Int(limit int) int {
	n := r.Uint()
	if n > uint64(limit) {
		r.fail()
		return 0
	}
	return int(n)
}

// Len reads the length of a list of at most limit elements, each of which takes at least one byte.
func (r *Reader) Len(limit int) int {
	n := r.Int(limit)
	if n > len(r.rest) {
		r.fail()
		return 0
	}
	return n
}

func (r *Reader) Bool() bool   { return r.Int(1) == 1 }
func (r *Reader) Text() string { return string(r.Bytes()) }

func (r *Reader) Bytes() (b []byte) {
	n := r.Len(len(r.rest))
	b, r.rest = r.rest[:n:n], r.rest[n:]
	return b
}

// List reads a list of at most limit byte strings.
func (r *Reader) List(limit int) [][]byte {
	list := make([][]byte, r.Len(limit))
	for i := range list {
		list[i] = r.Bytes()
	}
	return list
}
