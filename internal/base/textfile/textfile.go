// Package textfile reads the text that people write: settings files, values of the environment, password files, keys and
// certificates that were copied by hand. Editors, shells, spreadsheets and word processors change such text in ways
// that their users don't see. A file that was changed in one of these ways reads like the clean one, or is refused with
// its name, the line and the cure; what could be meant in two ways is refused with both ways to write it.
//
// [ReadFile] gives a file's lines, whatever editor has saved them. [Cut], [Value], [Fields] and [Command] read
// settings, [Secret] a password. No error has any text of the file in it: it may be a secret.
package textfile

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf16"
)

// The bounds of a file. What is longer is not what was meant, and is refused without being read to its end.
const (
	MaxFile = 1 << 20
	MaxLine = 64 << 10
)

// An Error is what is wrong with a text, and what to do about it. It has none of the text in it.
type Error struct {
	Line    int // from 1; 0: the whole text
	Problem string
}

func (e *Error) Error() string {
	if e.Line == 0 {
		return e.Problem
	}
	return fmt.Sprintf("line %d %s", e.Line, e.Problem)
}

func errorf(format string, args ...any) error { return &Error{Problem: fmt.Sprintf(format, args...)} }

// At adds a file's name to an error of this package's, as in FILE:LINE.
func WithPath(path string, err error) error {
	var bad *Error
	switch {
	case err == nil:
		return nil
	case errors.As(err, &bad) && bad.Line > 0:
		return fmt.Errorf("%s:%d: the line %w", path, bad.Line, &Error{Problem: bad.Problem})
	}
	return fmt.Errorf("%s: %w", path, err)
}

// ReadFile reads a file as [Decode] does. Errors name the file.
func ReadFile(path string) ([]byte, error) {
	b, err := Load(path)
	if err != nil {
		return nil, err
	}
	clean, err := Decode(b)
	return clean, WithPath(path, err)
}

// Load reads a file of at most [MaxFile] bytes as it is.
func Load(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, MaxFile+1))
	if err != nil {
		return nil, err
	}
	if len(b) > MaxFile {
		return nil, fmt.Errorf("%s is longer than %d KiB: it is not the file that is meant", path, MaxFile>>10)
	}
	return b, nil
}

// Decode makes text of the bytes of a file: UTF-8 without a byte-order mark, with "\n" between lines. Bytes that are no
// UTF-8 stay as they are: they may be a part of a file's name. The result may be in b's place.
func Decode(b []byte) ([]byte, error) {
	switch {
	case bytes.HasPrefix(b, []byte{0xff, 0xfe, 0, 0}), bytes.HasPrefix(b, []byte{0, 0, 0xfe, 0xff}):
		return nil, errorf("it is in UTF-32: save it as UTF-8")
	case bytes.HasPrefix(b, []byte{0xff, 0xfe}):
		return decodeUTF16(b[2:], binary.LittleEndian)
	case bytes.HasPrefix(b, []byte{0xfe, 0xff}):
		return decodeUTF16(b[2:], binary.BigEndian)
	case looksLikeUTF16(b):
		return nil, errorf("it is in UTF-16 without a byte-order mark: save it as UTF-8")
	}
	return normalizeLines(b)
}

// looksLikeUTF16 tells whether every other byte is mostly 0, and none of those between.
func looksLikeUTF16(b []byte) bool {
	var zeros [2]int
	for i, c := range b {
		if c == 0 {
			zeros[i%2]++
		}
	}
	return min(zeros[0], zeros[1]) == 0 && 4*max(zeros[0], zeros[1]) > len(b)
}

func decodeUTF16(b []byte, order binary.ByteOrder) ([]byte, error) {
	if len(b)%2 != 0 {
		return nil, errorf("it is in UTF-16, and was cut short: save it as UTF-8")
	}
	units := make([]uint16, len(b)/2)
	for i := range units {
		units[i] = order.Uint16(b[2*i:])
	}
	runes := utf16.Decode(units)
	out := make([]byte, 0, len(b)/2)
	for _, r := range runes {
		out = append(out, string(r)...)
	}
	clear(units)
	clear(runes)
	return normalizeLines(out)
}

const (
	byteOrderMark = "\ufeff" // the byte-order mark in UTF-8
	escape        = 0x1b
)

// lines makes "\n" of the ends of lines that Windows and old Macs have, and drops byte-order marks: joined files have
// one in the middle; and what a terminal shows as colours. It works in place, so that a secret is not left in copies.
func normalizeLines(b []byte) ([]byte, error) {
	out := b[:0]
	for i := 0; i < len(b); i++ {
		switch {
		case b[i] == '\r' && i+1 < len(b) && b[i+1] == '\n':
		case b[i] == '\r':
			out = append(out, '\n')
		case (len(out) == 0 || out[len(out)-1] == '\n') && bytes.HasPrefix(b[i:], []byte(byteOrderMark)):
			i += len(byteOrderMark) - 1
		case b[i] == escape && i+1 < len(b) && b[i+1] == '[': // a terminal's colour, which ends in a letter
			for i++; i+1 < len(b) && !isLetter(b[i]); i++ {
			}
		default:
			out = append(out, b[i])
		}
	}
	b = out
	n := 0
	for line := range bytes.Lines(b) {
		n++
		switch {
		case len(line) > MaxLine:
			return nil, &Error{n, fmt.Sprintf("is longer than %d KiB", MaxLine>>10)}
		case bytes.IndexByte(line, 0) >= 0:
			return nil, &Error{n, "has a NUL byte: the file is no text, or was damaged; write the line anew"}
		}
	}
	return b, nil
}

// Trim removes the blanks around each line, and empty lines, and makes one space of all blanks between words. It is for
// text in which they mean nothing else: keys and certificates.
func Trim(b []byte) []byte {
	out := make([]byte, 0, len(b)+1)
	for line := range bytes.Lines(b) {
		n := len(out)
		for word := range bytes.FieldsSeq(line) {
			out = append(append(out, word...), ' ')
		}
		if len(out) > n {
			out[len(out)-1] = '\n'
		}
	}
	return out
}

// Units writes a number with its unit as parsers take it: without blanks at letters, as "64 MB" and "1 h 30 min" have
// them.
func CompactUnits(s string) string {
	var out strings.Builder
	before := byte(0)
	for word := range strings.FieldsSeq(s) {
		if before != 0 && !isLetter(before) && !isLetter(word[0]) {
			out.WriteByte(' ')
		}
		out.WriteString(word)
		before = word[len(word)-1]
	}
	return out.String()
}

func isLetter(c byte) bool { return c|0x20 >= 'a' && c|0x20 <= 'z' || c >= 0x80 }
