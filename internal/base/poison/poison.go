// Package poison overwrites reusable network buffers in tests, as soon as their contents are no longer valid. Code that
// keeps such a buffer without copying it then always reads garbage. In production, that bug would show only under
// load, and could give one client the data of another.
package poison

// Enabled turns poisoning on. Package testutil sets it during the initialization of a test program.
var Enabled bool

// garbage is not zero, because zero is a valid status and a valid length.
const garbage = 0xdb

// Bytes overwrites b if poisoning is enabled. The owner of a buffer calls it when it takes the buffer back.
func Bytes(b []byte) {
	if Enabled && len(b) > 0 {
		fill(b)
	}
}

// fill copies instead of assigning each byte, which would be slow under the race detector.
func fill(b []byte) {
	b[0] = garbage
	for done := 1; done < len(b); done *= 2 {
		copy(b[done:], b[:done])
	}
}
