// Package nodename validates the names of nodes, clusters and machines. These names appear in files, flags,
// certificates and log messages.
package nodename

import "regexp"

// Rule describes a valid name in words, for use in error messages.
const Rule = "1 to 64 letters, digits, '.', '_' and '-', not starting with '.' or '-'"

// valid matches names that are safe to use as a directory name and as a command-line argument.
var valid = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,63}$`)

// Valid reports whether s is a valid name, as described by Rule.
func Valid(s string) bool { return valid.MatchString(s) }
