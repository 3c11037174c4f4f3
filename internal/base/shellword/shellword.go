// Package shellword quotes the words of commands that a program prints for its user to run.
package shellword

import (
	"regexp"
	"strings"
)

var plain = regexp.MustCompile(`^[\w./@%+=:,-]+$`)

// Quote quotes s, if necessary, so that a POSIX shell reads it as one literal word.
func Quote(s string) string {
	if plain.MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
