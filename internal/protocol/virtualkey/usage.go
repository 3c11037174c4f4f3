package virtualkey

import "encoding/binary"

// Totals describes the size of a store. It is the value of the record [Usage], as big-endian integers.
type Totals struct {
	Bytes, MaxBytes  uint64
	Expired, Evicted uint64 // the items that have expired, and the records that have been evicted
}

// A counter is the part of store.Counter that Totals needs.
type counter interface {
	Size() (bytes, limit uint64)
	Dropped() (expired, evicted uint64)
	EvictedRecords() uint64
}

// TotalsOf returns the current totals of c.
func TotalsOf(c counter) (t Totals) {
	t.Bytes, t.MaxBytes = c.Size()
	t.Expired, _ = c.Dropped()
	t.Evicted = c.EvictedRecords()
	return t
}

// Encode returns t as the value of a record.
func (t Totals) Encode() []byte {
	value, _ := binary.Append(nil, binary.BigEndian, t) // Totals has a fixed size.
	return value
}

// ParseTotals is the inverse of [Totals.Encode]. It returns zeros if value is too short.
func ParseTotals(value []byte) (t Totals) {
	_, _ = binary.Decode(value, binary.BigEndian, &t)
	return t
}
