package loadtest

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	mathrand "math/rand/v2"
)

// idLen is the length in bytes of generated session IDs. It equals the length of a TLS session ID.
const idLen = 32

// A corpus generates test sessions. It derives a session's ID and data from the session's number and the corpus's seed,
// so nothing needs to be stored per session. All data values are slices of one shared random buffer, and must not be
// modified.
type corpus struct {
	seed     uint64
	min, max int
	text     []byte
}

// newCorpus returns a randomly seeded generator of session IDs and data. The data sizes range from min to max bytes.
// The last argument is the highest value allowed for max.
func newCorpus(min, max, most int) (*corpus, error) {
	if min < 1 || max < min || max > most {
		return nil, fmt.Errorf("invalid data size range %d to %d: must be ascending and within 1 to %d", min, max, most)
	}
	var seed [32]byte
	_, _ = rand.Read(seed[:]) // never fails
	c := &corpus{seed: binary.BigEndian.Uint64(seed[:]), min: min, max: max, text: make([]byte, 64<<10+max)}
	_, _ = mathrand.NewChaCha8(seed).Read(c.text)
	for i, b := range c.text {
		if b < 3 {
			// Avoid the bytes 0 to 2. They are the protocol's status codes, so one-byte session data could be mistaken
			// for a status.
			c.text[i] = 3
		}
	}
	return c, nil
}

// id appends the ID of session number n to dst and returns the result.
func (c *corpus) id(dst []byte, n uint64) []byte {
	for i := range uint64(idLen / 8) {
		dst = binary.BigEndian.AppendUint64(dst, splitmix64(c.seed^splitmix64(n*4+i)))
	}
	return dst
}

// data returns the data of session number n. The caller must not modify it.
func (c *corpus) data(n uint64) []byte {
	r := splitmix64(c.seed + splitmix64(n))
	start := int(r >> 48)
	size := c.min + int((r&0xffffffff)*uint64(c.max-c.min+1)>>32)
	return c.text[start : start+size]
}

// splitmix64 is the mixing function of the SplitMix64 generator. Every bit of x affects every bit of the result.
func splitmix64(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// shortID returns the first four bytes of a session ID in hex, for use in reports.
func shortID(id []byte) string {
	if len(id) > 4 {
		return hex.EncodeToString(id[:4]) + "…"
	}
	return hex.EncodeToString(id)
}

// describeDiff describes how got differs from want without revealing their contents. It returns "" if they are equal.
func describeDiff(got, want []byte) string {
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
