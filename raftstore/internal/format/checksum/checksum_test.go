package checksum

import (
	"bytes"
	"testing"
)

// TestCut checks that Cut detects truncation, and any flipped bit in the value, its location or the checksum.
func TestCut(t *testing.T) {
	where, value := []byte("where"), []byte("value")
	summed := Append(bytes.Clone(value), where, nil, where)
	if len(summed) != len(value)+Size {
		t.Errorf("got %d bytes, want %d", len(summed), len(value)+Size)
	}
	if got, ok := Cut(summed, where, where); !ok || !bytes.Equal(got, value) || cap(got) != len(value) {
		t.Errorf("%q, %v", got, ok)
	}
	whole := append(bytes.Clone(where), summed...)
	for bit := range 8 * len(whole) {
		changed := bytes.Clone(whole)
		changed[bit/8] ^= 1 << (bit % 8)
		if _, ok := Cut(changed[len(where):], changed[:len(where)], where); ok {
			t.Errorf("flipped bit %d was not detected", bit)
		}
	}
	for n := range len(summed) {
		if _, ok := Cut(summed[:n], where, where); ok {
			t.Errorf("Cut accepted the first %d of %d bytes", n, len(summed))
		}
	}
}

// TestOf checks Of against the standard CRC-32C check value.
func TestOf(t *testing.T) {
	if got := Of([]byte("1234"), nil, []byte("56789")); got != 0xe3069283 {
		t.Errorf("got %08x, want e3069283", got)
	}
}
