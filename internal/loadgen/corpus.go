package loadgen

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	mathrand "math/rand/v2"
)

// IDLen is the length in bytes of generated session IDs. It equals the length of a TLS session ID.
const IDLen = 32

// A Corpus generates test sessions. It derives a session's ID and data from the session's number and the corpus's seed,
// so nothing needs to be stored per session. All data values are slices of one shared random buffer, and must not be
// modified.
type Corpus struct {
	Seed     uint64 // Seed is random.
	Text     []byte // Text is the shared buffer.
	min, max int
}

// NewCorpus returns a randomly seeded generator of session IDs and data. The data sizes range from min to max bytes.
// The last argument is the highest value allowed for max.
func NewCorpus(min, max, most int) (*Corpus, error) {
	if min < 1 || max < min || max > most {
		return nil, fmt.Errorf("invalid data size range %d to %d: must be ascending and within 1 to %d", min, max, most)
	}
	var seed [32]byte
	_, _ = rand.Read(seed[:]) // never fails
	c := &Corpus{Seed: binary.BigEndian.Uint64(seed[:]), min: min, max: max, Text: make([]byte, 64<<10+max)}
	_, _ = mathrand.NewChaCha8(seed).Read(c.Text)
	for i, b := range c.Text {
		if b < 3 {
			// Avoid the bytes 0 to 2. They are the protocol's status codes, so one-byte session data could be mistaken
			// for a status.
			c.Text[i] = 3
		}
	}
	return c, nil
}

// ID appends the ID of session number n to dst and returns the result. The ID looks random, but [IsID] recognizes it.
func (c *Corpus) ID(dst []byte, n uint64) []byte {
	return appendID(dst, SplitMix64(c.Seed^SplitMix64(n)))
}

// appendID appends the ID whose first 8 bytes are word. Each further word is derived from the previous one.
func appendID(dst []byte, word uint64) []byte {
	for range IDLen / 8 {
		dst = binary.BigEndian.AppendUint64(dst, word)
		word = SplitMix64(word)
	}
	return dst
}

// IsID reports whether some Corpus generates id.
func IsID(id string) bool {
	return len(id) == IDLen && id == string(appendID(nil, binary.BigEndian.Uint64([]byte(id))))
}

// Data returns the data of session number n. The caller must not modify it.
func (c *Corpus) Data(n uint64) []byte {
	r := SplitMix64(c.Seed + SplitMix64(n))
	start := int(r >> 48)
	size := c.min + int((r&0xffffffff)*uint64(c.max-c.min+1)>>32)
	return c.Text[start : start+size]
}

// SplitMix64 is the mixing function of the SplitMix64 generator. Every bit of x affects every bit of the result.
func SplitMix64(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// ShortID returns the first four bytes of a session ID in hex, for use in reports.
func ShortID(id []byte) string {
	if len(id) > 4 {
		return hex.EncodeToString(id[:4]) + "…"
	}
	return hex.EncodeToString(id)
}

// DescribeDiff describes how got differs from want without revealing their contents. It returns "" if they are equal.
func DescribeDiff(got, want []byte) string {
	n := min(len(got), len(want))
	for i := range n {
		if got[i] != want[i] {
			return fmt.Sprintf("%d bytes, with the first difference at offset %d", len(got), i)
		}
	}
	if len(got) != len(want) {
		return fmt.Sprintf("%d bytes instead of %d, with a matching prefix", len(got), len(want))
	}
	return ""
}
