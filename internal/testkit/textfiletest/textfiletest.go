// Package textfiletest writes text as editors, shells and other systems leave it, for tests of what reads it.
package textfiletest

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"unicode/utf16"
)

// Dress writes lines as a file in a form that means the same: with another encoding and other ends of lines, blanks
// behind lines, empty lines at the end, or no end of the last line.
func Dress(rng *rand.Rand, lines []string) []byte {
	var b strings.Builder
	end := pick(rng, "\n", "\r\n", "\r")
	for i, line := range lines {
		b.WriteString(line)
		if rng.IntN(4) == 0 {
			b.WriteString(pick(rng, " ", "\t", "  \t", "\u00a0"))
		}
		if i < len(lines)-1 || rng.IntN(2) == 0 {
			b.WriteString(end)
		}
	}
	if strings.HasSuffix(b.String(), end) {
		b.WriteString(strings.Repeat(end, rng.IntN(3)))
	}
	return Encode(b.String(), Encoding(rng.IntN(int(encodings))))
}

func pick(rng *rand.Rand, list ...string) string { return list[rng.IntN(len(list))] }

// An Encoding is how an editor saves text.
type Encoding int

// The encodings that need no other sign than their first bytes.
const (
	UTF8 Encoding = iota
	UTF8WithMark
	UTF16LittleEndian
	UTF16BigEndian
	encodings
)

// Encode writes text in an encoding, with a byte-order mark unless it is UTF8.
func Encode(text string, as Encoding) []byte {
	if as == UTF8 {
		return []byte(text)
	}
	text = "\ufeff" + text
	var order binary.ByteOrder = binary.LittleEndian
	switch as {
	case UTF8WithMark:
		return []byte(text)
	case UTF16BigEndian:
		order = binary.BigEndian
	}
	var b bytes.Buffer
	_ = binary.Write(&b, order, utf16.Encode([]rune(text))) // can't fail
	return b.Bytes()
}
