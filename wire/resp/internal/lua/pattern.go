package lua

import "strings"

const (
	maxCaptures = 32
	// maxPatternDepth limits the recursion depth of the pattern matcher, which recurses for each repetition and
	// capture.
	maxPatternDepth = 2000
)

// A matcher matches a Lua pattern against a string by backtracking. Some patterns take exponential time, so each match
// attempt counts against the program's step limit.
type matcher struct {
	t        *Thread
	src, pat string
	depth    int
	level    int // number of captures started, whether closed or still open
	captures [maxCaptures]captureSpan
}

// A captureSpan is the part of the subject string that a parenthesized group of the pattern has matched.
type captureSpan struct {
	from int
	// size is the capture's length in bytes. It is -1 (unclosed) while the capture is still open, and -2
	// (positionCapture) for the position capture "()".
	size int
}

const (
	unclosed        = -1
	positionCapture = -2
)

// match matches m.pat[p:] against m.src[s:]. It returns the offset in m.src at which the match ends, or -1 if there is
// no match.
func (m *matcher) match(s, p int) int {
	m.depth++
	if m.depth > maxPatternDepth {
		m.t.Fail("pattern too complex")
	}
	defer func() { m.depth-- }()
	for p < len(m.pat) {
		m.t.Spend(1)
		switch c := m.pat[p]; {
		case c == '(':
			if p+1 < len(m.pat) && m.pat[p+1] == ')' {
				return m.open(s, p+2, positionCapture)
			}
			return m.open(s, p+1, unclosed)
		case c == ')':
			return m.closeCapture(s, p+1)
		case c == '$' && p+1 == len(m.pat):
			if s == len(m.src) {
				return s
			}
			return -1
		case c == '%' && p+1 < len(m.pat) && m.pat[p+1] == 'b':
			if s = m.balanced(s, p+2); s < 0 {
				return -1
			}
			p += 4
			continue
		case c == '%' && p+1 < len(m.pat) && m.pat[p+1] == 'f':
			p += 2
			if p >= len(m.pat) || m.pat[p] != '[' {
				m.t.Fail("missing '[' after '%%f' in pattern")
			}
			end := m.classEnd(p)
			var before, at byte
			if s > 0 {
				before = m.src[s-1]
			}
			if s < len(m.src) {
				at = m.src[s]
			}
			if m.inSet(before, p, end) || !m.inSet(at, p, end) {
				return -1
			}
			p = end
			continue
		case c == '%' && p+1 < len(m.pat) && isDigit(m.pat[p+1]):
			same := m.captured(int(m.pat[p+1] - '1'))
			m.t.Spend(len(same) / longString)
			if !strings.HasPrefix(m.src[s:], same) {
				return -1
			}
			s += len(same)
			p += 2
			continue
		}
		end := m.classEnd(p)
		fits := s < len(m.src) && m.matchesClass(m.src[s], p, end)
		var repeat byte
		if end < len(m.pat) {
			repeat = m.pat[end]
		}
		switch repeat {
		case '?':
			if fits {
				if e := m.match(s+1, end+1); e >= 0 {
					return e
				}
			}
			p = end + 1
		case '+':
			if !fits {
				return -1
			}
			return m.matchGreedy(s+1, p, end)
		case '*':
			return m.matchGreedy(s, p, end)
		case '-':
			return m.matchLazy(s, p, end)
		default:
			if !fits {
				return -1
			}
			s++
			p = end
		}
	}
	return s
}

// matchGreedy matches a greedy repetition, such as "a*", of the character class m.pat[p:end] at m.src[s]. It consumes
// as many characters as it can while the rest of the pattern still matches. It returns the end offset of the whole
// match, or -1.
func (m *matcher) matchGreedy(s, p, end int) int {
	n := 0
	for s+n < len(m.src) && m.matchesClass(m.src[s+n], p, end) {
		n++
	}
	m.t.Spend(n / 16)
	for ; n >= 0; n-- {
		if e := m.match(s+n, end+1); e >= 0 {
			return e
		}
	}
	return -1
}

// matchLazy matches a lazy repetition, such as "a-", of the character class m.pat[p:end] at m.src[s]. It consumes as
// few characters as it can while the rest of the pattern still matches. It returns the end offset of the whole match,
// or -1.
func (m *matcher) matchLazy(s, p, end int) int {
	for {
		if e := m.match(s, end+1); e >= 0 {
			return e
		}
		if s >= len(m.src) || !m.matchesClass(m.src[s], p, end) {
			return -1
		}
		s++
	}
}

func (m *matcher) open(s, p, size int) int {
	if m.level >= maxCaptures {
		m.t.Fail("too many captures")
	}
	m.captures[m.level] = captureSpan{s, size}
	m.level++
	e := m.match(s, p)
	if e < 0 {
		m.level--
	}
	return e
}

func (m *matcher) closeCapture(s, p int) int {
	for i := m.level - 1; i >= 0; i-- {
		if c := &m.captures[i]; c.size == unclosed {
			c.size = s - c.from
			e := m.match(s, p)
			if e < 0 {
				c.size = unclosed
			}
			return e
		}
	}
	m.t.Fail("invalid pattern capture")
	return -1
}

// captured returns the text of capture i (0-based), for a back-reference such as %1.
func (m *matcher) captured(i int) string {
	if i < 0 || i >= m.level || m.captures[i].size == unclosed {
		m.t.Fail("invalid capture index")
	}
	c := m.captures[i]
	return m.src[c.from : c.from+max(c.size, 0)]
}

// balanced matches the pattern item %bxy: text from an opening x to the matching y. It returns the end offset, or -1.
func (m *matcher) balanced(s, p int) int {
	if p+1 >= len(m.pat) {
		m.t.Fail("unbalanced pattern")
	}
	if s >= len(m.src) || m.src[s] != m.pat[p] {
		return -1
	}
	open := 1
	for i := s + 1; i < len(m.src); i++ {
		switch m.src[i] {
		case m.pat[p+1]:
			open--
			if open == 0 {
				m.t.Spend((i - s) / 16)
				return i + 1
			}
		case m.pat[p]:
			open++
		}
	}
	m.t.Spend((len(m.src) - s) / 16)
	return -1
}

// classEnd returns the pattern offset just past the character class that starts at offset p.
func (m *matcher) classEnd(p int) int {
	c := m.pat[p]
	p++
	switch c {
	case '%':
		if p >= len(m.pat) {
			m.t.Fail("malformed pattern (ends with '%%')")
		}
		return p + 1
	case '[':
		if p < len(m.pat) && m.pat[p] == '^' {
			p++
		}
		for n := 0; ; n++ {
			if p >= len(m.pat) {
				m.t.Fail("malformed pattern (missing ']')")
			}
			if n%32 == 31 {
				m.t.Spend(1)
			}
			if m.pat[p] == ']' && n > 0 {
				return p + 1
			}
			if m.pat[p] == '%' {
				p++
			}
			p++
		}
	}
	return p
}

// matchesClass reports whether c is in the character class m.pat[p:end].
func (m *matcher) matchesClass(c byte, p, end int) bool {
	switch m.pat[p] {
	case '.':
		return true
	case '%':
		return inClass(c, m.pat[p+1])
	case '[':
		return m.inSet(c, p, end)
	}
	return m.pat[p] == c
}

// inSet reports whether c is in the bracketed character set m.pat[p:end].
func (m *matcher) inSet(c byte, p, end int) bool {
	m.t.Spend((end - p) / 32)
	p++
	end-- // exclude the closing bracket
	wanted := m.pat[p] != '^'
	if !wanted {
		p++
	}
	for ; p < end; p++ {
		switch {
		case m.pat[p] == '%' && p+1 < end:
			p++
			if inClass(c, m.pat[p]) {
				return wanted
			}
		case p+2 < end && m.pat[p+1] == '-':
			if m.pat[p] <= c && c <= m.pat[p+2] {
				return wanted
			}
			p += 2
		case m.pat[p] == c:
			return wanted
		}
	}
	return !wanted
}

// inClass reports whether c is in a predefined character class, such as 'a' for %a. An uppercase class letter selects
// the complement.
func inClass(c, class byte) bool {
	is := false
	switch class | 0x20 {
	case 'a':
		is = isLetter(c) && c != '_'
	case 'd':
		is = isDigit(c)
	case 'l':
		is = c >= 'a' && c <= 'z'
	case 's':
		is = strings.IndexByte(whitespace, c) >= 0
	case 'u':
		is = c >= 'A' && c <= 'Z'
	case 'w':
		is = isLetter(c) && c != '_' || isDigit(c)
	case 'x':
		is = isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f'
	case 'p':
		isVisible := c > ' ' && c < 0x7f
		is = isVisible && !inClass(c, 'w')
	case 'c':
		is = c < ' ' || c == 0x7f
	case 'z':
		is = c == 0
	default:
		return class == c
	}
	if !isLetter(class) {
		return class == c
	}
	return is == (class >= 'a')
}

// values appends the pattern's captures to the given slice, and returns the result. If the pattern has no captures and
// whole is true, it appends the whole match, m.src[from:end], instead.
func (m *matcher) values(to []Value, from, end int, whole bool) []Value {
	if m.level == 0 && whole {
		return append(to, m.t.Substring(m.src[from:end]))
	}
	for i := range m.level {
		to = append(to, m.value(i, from, end))
	}
	return to
}

// value returns capture i (0-based). If the pattern has no captures, capture 0 is the whole match, m.src[from:end].
func (m *matcher) value(i, from, end int) Value {
	if i >= m.level {
		if i != 0 {
			m.t.Fail("invalid capture index")
		}
		return m.t.Substring(m.src[from:end])
	}
	switch c := m.captures[i]; c.size {
	case positionCapture:
		return number(float64(c.from + 1))
	case unclosed:
		m.t.Fail("unfinished capture")
		return nil
	default:
		return m.t.Substring(m.src[c.from : c.from+c.size])
	}
}

// search returns the start and end offsets of the first match that starts at or after the given offset. It returns -1,
// -1 if there is no match.
func (m *matcher) search(at int) (from, end int) {
	p := 0
	if strings.HasPrefix(m.pat, "^") {
		p = 1
	}
	for ; at <= len(m.src); at++ {
		m.level = 0
		if end := m.match(at, p); end >= 0 {
			return at, end
		}
		if p == 1 {
			break
		}
	}
	return -1, -1
}
