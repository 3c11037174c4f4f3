// Package textfiletest generates text files with the encodings, line endings and stray white space that editors, shells
// and other operating systems produce. It is for testing the code that parses such files.
package textfiletest

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"strings"
	"unicode/utf16"
)

// Dress returns a file that contains lines, in a random format that must not change their meaning. It varies the
// encoding, the line endings, trailing white space, trailing empty lines, and whether the last line is terminated.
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

// An Encoding is a character encoding in which an editor may save a text file.
type Encoding int

// These encodings can be recognized from the first bytes of a file.
const (
	UTF8 Encoding = iota
	UTF8WithMark
	UTF16LittleEndian
	UTF16BigEndian
	encodings
)

// Encode returns text in the given encoding. Every encoding except UTF8 starts with a byte-order mark.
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
	_ = binary.Write(&b, order, utf16.Encode([]rune(text))) // writing to a bytes.Buffer cannot fail
	return b.Bytes()
}
