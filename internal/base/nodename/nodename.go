// Package nodename has the rule for names of nodes, clusters and machines, which stand in files, flags, certificates and
// log lines.
package nodename

import "regexp"

// Rule is the rule in words, for messages.
const Rule = "1 to 64 letters, digits, '.', '_' and '-', the first neither '.' nor '-'"

// A name may be that of a directory, and an argument of a command.
var valid = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9._-]{0,63}$`)

// Valid tells whether a name is one by the rule.
func Valid(s string) bool { return valid.MatchString(s) }
