// Package hyperloglog estimates the number of distinct elements in a set, with the same hash function, estimator and
// string format as Redis, so that values can move between the two.
//
// The algorithm is HyperLogLog (Flajolet et al., 2007) with 16,384 registers, which gives a standard error of 0.81 %.
// The estimator is from Otmar Ertl, "New cardinality estimation algorithms for HyperLogLog sketches" (2017).
//
// A value has this layout:
//
//	"HYLL", u8 encoding (0 dense, 1 sparse), 3 unused bytes, u64 cached estimate (little-endian), registers
//
// The top bit of the cached estimate is set if the estimate is out of date. The dense encoding packs the registers into
// 6 bits each, starting at the least significant bit of each byte. The sparse encoding is a sequence of runs:
//
//	00xxxxxx            x+1 registers that are zero
//	01xxxxxx xxxxxxxx   x+1 registers that are zero
//	1vvvvvxx            x+1 registers with the value v+1
package hyperloglog

import (
	"encoding/binary"
	"errors"
	"math"
	"math/bits"
)

const (
	indexBits    = 14 // bits of an element's hash that select its register
	rankBits     = 64 - indexBits
	numRegisters = 1 << indexBits
	registerBits = 6
	registerMask = 1<<registerBits - 1

	magic          = "HYLL"
	encodingOffset = 4
	cacheOffset    = 8
	headerSize     = 16
	staleCache     = 1 << 63

	encodingDense  = 0
	encodingSparse = 1
	denseSize      = headerSize + numRegisters*registerBits/8

	// maxSparseSize is the size of the largest value that is written in the sparse encoding. It is the default of
	// Redis's setting hll-sparse-max-bytes.
	maxSparseSize  = 3000
	maxSparseValue = 32 // largest register that the sparse encoding can represent
	maxValueRun    = 4
	maxShortRun    = 64 // longest run of zeros that takes one byte
)

// MemoryCost is an upper bound of the bytes needed for a [Sketch] and its encoded value.
const MemoryCost = 2 * numRegisters

var (
	// ErrType is returned for a string that is not a HyperLogLog value.
	ErrType = errors.New("not a HyperLogLog value")
	// ErrCorrupt is returned for a HyperLogLog value whose runs do not add up to the number of registers.
	ErrCorrupt = errors.New("corrupt HyperLogLog value")
)

// A Sketch summarizes a set of elements. The zero value is the empty set.
type Sketch struct {
	registers [numRegisters]uint8
	dense     bool // whether a merged value had the dense encoding
}

// Merge adds the elements that the encoded value summarizes to s.
func (s *Sketch) Merge(value []byte) error {
	if len(value) < headerSize || string(value[:len(magic)]) != magic {
		return ErrType
	}
	switch encoding := value[encodingOffset]; {
	case encoding == encodingSparse:
		return s.mergeSparse(value[headerSize:])
	case encoding != encodingDense || len(value) != denseSize:
		return ErrType
	}
	s.dense = true
	for i, b := 0, value[headerSize:]; len(b) > 0; b = b[3:] { // Three bytes hold four registers.
		packed := uint32(b[0]) | uint32(b[1])<<8 | uint32(b[2])<<16
		for range 4 {
			s.registers[i] = max(s.registers[i], uint8(packed&registerMask))
			i, packed = i+1, packed>>registerBits
		}
	}
	return nil
}

func (s *Sketch) mergeSparse(runs []byte) error {
	rest := s.registers[:]
	for ; len(runs) > 0; runs = runs[1:] {
		n, value := int(runs[0]&0x3f)+1, uint8(0)
		switch first := runs[0]; {
		case first&0x80 != 0:
			n, value = int(first&3)+1, first>>2&0x1f+1
		case first&0x40 != 0 && len(runs) < 2:
			return ErrCorrupt
		case first&0x40 != 0:
			runs = runs[1:]
			n = int(first&0x3f)<<8 + int(runs[0]) + 1
		}
		if n > len(rest) {
			return ErrCorrupt
		}
		for i := 0; value > 0 && i < n; i++ {
			rest[i] = max(rest[i], value)
		}
		rest = rest[n:]
	}
	if len(rest) > 0 {
		return ErrCorrupt
	}
	return nil
}

// Add adds element to s, and reports whether s has changed.
func (s *Sketch) Add(element []byte) bool {
	hash := murmur64A(element)
	register := &s.registers[hash%numRegisters]
	rank := uint8(bits.TrailingZeros64(hash>>indexBits|1<<rankBits) + 1)
	if rank <= *register {
		return false
	}
	*register = rank
	return true
}

// Value returns the encoding of s, with its cached estimate marked as out of date. As in Redis, the encoding is sparse
// until the value is too large for that, or a dense value has been merged.
func (s *Sketch) Value() []byte {
	value := make([]byte, headerSize, maxSparseSize+2)
	copy(value, magic)
	binary.LittleEndian.PutUint64(value[cacheOffset:], staleCache)
	if !s.dense {
		if sparse, fits := s.appendSparse(value); fits {
			sparse[encodingOffset] = encodingSparse
			return append([]byte(nil), sparse...) // Drop the unused capacity.
		}
	}
	value = append(make([]byte, 0, denseSize), value...)
	for r := s.registers[:]; len(r) > 0; r = r[4:] {
		value = append(value, r[0]|r[1]<<6, r[1]>>2|r[2]<<4, r[2]>>4|r[3]<<2)
	}
	return value
}

// appendSparse appends the sparse encoding of the registers to dst, and reports whether the registers and the size of
// the result allow that encoding.
func (s *Sketch) appendSparse(dst []byte) (_ []byte, fits bool) {
	for rest := s.registers[:]; len(rest) > 0; {
		value, n := rest[0], 1
		for n < len(rest) && rest[n] == value && (value == 0 || n < maxValueRun) {
			n++
		}
		rest = rest[n:]
		switch {
		case value > maxSparseValue:
			return nil, false
		case value > 0:
			dst = append(dst, 0x80|(value-1)<<2|byte(n-1))
		case n <= maxShortRun:
			dst = append(dst, byte(n-1))
		default:
			dst = binary.BigEndian.AppendUint16(dst, 0x4000|uint16(n-1))
		}
		if len(dst) > maxSparseSize {
			return nil, false
		}
	}
	return dst, true
}

// Count returns the estimated number of distinct elements in s. It is algorithm 6 of Ertl's paper.
func (s *Sketch) Count() int64 {
	var histogram [registerMask + 1]int
	for _, r := range s.registers {
		histogram[r]++
	}
	// In this function, sigma and tau, each conversion to float64 prevents a fused multiply-add, which would make the
	// estimate depend on the CPU.
	const m = float64(numRegisters)
	z := float64(m * tau((m-float64(histogram[rankBits+1]))/m))
	for rank := rankBits; rank >= 1; rank-- {
		z = float64((z + float64(histogram[rank])) / 2)
	}
	z += float64(m * sigma(float64(histogram[0])/m))
	estimate := math.Round(0.5 / math.Ln2 * m * m / z)
	if estimate >= math.MaxInt64 { // Only a forged value has such large registers.
		return math.MaxInt64
	}
	return int64(estimate)
}

// sigma returns the correction for the fraction x of registers that are zero.
func sigma(x float64) float64 {
	if x == 1 {
		return math.Inf(1)
	}
	for y, z := 1.0, x; ; y += y {
		x *= x
		previous := z
		z += float64(x * y)
		if z == previous {
			return z
		}
	}
}

// tau returns the correction for saturated registers. x is the fraction of registers that are not saturated.
func tau(x float64) float64 {
	if x == 0 || x == 1 {
		return 0
	}
	for y, z := 0.5, 1-x; ; y /= 2 {
		x = math.Sqrt(x)
		previous := z
		z -= float64((1 - x) * (1 - x) * y)
		if z == previous {
			return z / 3
		}
	}
}

// murmur64A returns Austin Appleby's MurmurHash64A of b, with the seed that Redis uses.
func murmur64A(b []byte) uint64 {
	const seed, multiplier, shift = 0xadc83b19, 0xc6a4a7935bd1e995, 47
	h := seed ^ uint64(len(b))*multiplier
	for ; len(b) >= 8; b = b[8:] {
		k := binary.LittleEndian.Uint64(b) * multiplier
		h = (h ^ (k^k>>shift)*multiplier) * multiplier
	}
	if len(b) > 0 {
		var tail [8]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint64(tail[:])) * multiplier
	}
	h = (h ^ h>>shift) * multiplier
	return h ^ h>>shift
}
