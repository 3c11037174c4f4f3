// Package strarena converts many short byte slices to strings with one allocation.
package strarena

import "strings"

// An Arena is a buffer that strings share. Each of these strings keeps the whole buffer in memory, so clone a string
// before storing it for long. The zero value is ready to use. An Arena must not be copied.
type Arena struct{ buffer strings.Builder }

// Grow allocates room for another n bytes.
func (a *Arena) Grow(n int) { a.buffer.Grow(n) }

// String returns a copy of b.
func (a *Arena) String(b []byte) string {
	from := a.buffer.Len()
	a.buffer.Write(b)
	return a.buffer.String()[from:]
}
