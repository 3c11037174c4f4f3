// Package glob matches strings against the patterns of Redis commands such as KEYS and PSUBSCRIBE, in bounded time.
package glob

import "strings"

// PrefixOf returns the literal prefix of a glob pattern. Every string that matches the pattern starts with this prefix.
func PrefixOf(pattern string) string {
	if i := strings.IndexAny(pattern, `*?[\`); i >= 0 {
		return pattern[:i]
	}
	return pattern
}

// A Matcher matches strings against a Redis glob pattern, and gives up after a fixed number of steps. Without that
// limit, a long pattern that nearly matches a long string at every offset would take hours.
type Matcher struct {
	pattern   string
	stepsLeft int // remaining matching steps; negative once the matcher has given up
}

// NewMatcher returns a matcher that gives up after about one second of CPU time.
func NewMatcher(pattern string) *Matcher {
	const maxSteps = 1 << 28
	return NewLimitedMatcher(pattern, maxSteps)
}

// NewLimitedMatcher returns a matcher that gives up after maxSteps steps, counted over all strings that it examines.
func NewLimitedMatcher(pattern string, maxSteps int) *Matcher { return &Matcher{pattern, maxSteps} }

// GaveUp reports whether m has used up its steps. It may then have rejected strings that match.
func (m *Matcher) GaveUp() bool { return m.stepsLeft < 0 }

// Matches reports whether s matches pattern, within the limit of [NewMatcher].
func Matches(pattern, s string) bool { return NewMatcher(pattern).Matches(s) }

// Matches reports whether s matches the glob pattern. "*" matches any bytes, "?" matches one byte, "[a-c]" and "[^a-c]"
// match a byte class, and a backslash escapes the next byte.
func (m *Matcher) Matches(s string) bool {
	pattern := m.pattern
	// On a mismatch, backtrack only to the most recent "*". Retrying an earlier "*" cannot produce any other match.
	star, from := -1, 0
	p, i := 0, 0
	for i < len(s) {
		m.stepsLeft--
		if m.stepsLeft < 0 {
			return false
		}
		if p < len(pattern) && pattern[p] == '*' {
			star, from = p, i
			p++
			continue
		}
		n, ok := matchOne(pattern[p:], s[i])
		m.stepsLeft -= n
		if ok {
			p += n
			i++
			continue
		}
		if star < 0 {
			return false
		}
		from++
		p, i = star+1, from
	}
	m.stepsLeft -= len(pattern) - p
	return strings.Trim(pattern[p:], "*") == ""
}

// matchOne returns the length of the first element of the glob pattern, and whether that element matches the byte b.
func matchOne(pattern string, b byte) (n int, ok bool) {
	switch {
	case pattern == "":
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '\\' && len(pattern) > 1:
		return 2, pattern[1] == b
	case pattern[0] != '[':
		return 1, pattern[0] == b
	}
	n = 1
	not := n < len(pattern) && pattern[n] == '^'
	if not {
		n++
	}
	for ; n < len(pattern) && pattern[n] != ']'; n++ {
		switch {
		case pattern[n] == '\\' && n+1 < len(pattern):
			n++
			ok = ok || pattern[n] == b
		case n+2 < len(pattern) && pattern[n+1] == '-':
			low, high := pattern[n], pattern[n+2]
			ok = ok || b >= min(low, high) && b <= max(low, high)
			n += 2
		default:
			ok = ok || pattern[n] == b
		}
	}
	return min(n+1, len(pattern)), ok != not
}
