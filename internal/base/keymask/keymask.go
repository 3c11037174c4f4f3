// Package keymask hides the secrets in a key or channel name, so that a log or an error may show the rest.
//
// Log shippers copy logs, and a key often contains a cookie. So each part of a key, between colons and dots, is masked
// if it is long enough to be a secret.
package keymask

import (
	"bytes"
	"strconv"
	"strings"
)

const (
	minSecretBytes = 20  // the length from which a part is masked
	shownPartBytes = 8   // the number of bytes that remain of a masked part
	maxKeyBytes    = 128 // the length to which the whole key is cut
	ellipsis       = "..."

	// MaxBytes is more than the length of any result of Mask.
	MaxBytes = 256
)

// Mask returns key without its secrets, in printable ASCII and at most about maxKeyBytes long.
func Mask(key []byte) string {
	var masked strings.Builder
	for rest := key; len(rest) > 0; {
		if masked.Len() >= maxKeyBytes {
			return masked.String() + ellipsis
		}
		end := bytes.IndexAny(rest, ":.")
		if end < 0 {
			end = len(rest)
		}
		if part := rest[:end]; len(part) < minSecretBytes {
			masked.WriteString(escapeBytes(part))
		} else {
			masked.WriteString(escapeBytes(part[:shownPartBytes]) + ellipsis)
		}
		next := min(end+1, len(rest))
		masked.Write(rest[end:next]) // the separator
		rest = rest[next:]
	}
	return masked.String()
}

// escapeBytes returns b with Go's escapes for all but printable ASCII, so that it cannot control a terminal.
func escapeBytes(b []byte) string {
	quoted := strconv.QuoteToASCII(string(b))
	return quoted[1 : len(quoted)-1]
}

// IsPrintable reports whether text has only printable ASCII, as every result of Mask does.
func IsPrintable(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < ' ' || r > '~' })
}
