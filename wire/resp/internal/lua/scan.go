package lua

import (
	"fmt"
	"strings"
)

// A SyntaxError is a compilation error. Its message uses the same wording as standard Lua.
type SyntaxError struct{ Message string }

func (e *SyntaxError) Error() string { return e.Message }

// These are the kinds of token whose text varies, and the end of the input. A keyword or operator needs no constant,
// because its text serves as its kind.
const (
	endToken    = "<eof>"
	nameToken   = "<name>"
	numberToken = "<number>"
	stringToken = "<string>"
)

type token struct {
	kind   string
	text   string // text is the identifier or the string's contents, if the token is a name or a string literal.
	number float64
	line   int
}

var reserved = func() map[string]bool {
	all := make(map[string]bool)
	for w := range strings.FieldsSeq(`and break do else elseif end false for function if in local nil not or repeat
		return then true until while`) {
		all[w] = true
	}
	return all
}()

type scanner struct {
	name string // chunk name, used in error messages
	src  string
	at   int
	line int
}

// fail aborts compilation by panicking with a SyntaxError. If the parameter near is not empty, the message quotes it as
// the location of the error.
func (s *scanner) fail(line int, message, near string) {
	message = fmt.Sprintf("%s:%d: %s", s.name, line, message)
	if near != "" {
		message += " near '" + near + "'"
	}
	panic(&SyntaxError{message})
}

func (s *scanner) peek(ahead int) byte {
	if s.at+ahead < len(s.src) {
		return s.src[s.at+ahead]
	}
	return 0
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
func isLetter(c byte) bool {
	return c == '_' || c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z'
}

func (s *scanner) next() token {
	s.skip()
	t := token{line: s.line}
	if s.at >= len(s.src) {
		t.kind = endToken
		return t
	}
	switch c := s.src[s.at]; {
	case isLetter(c):
		from := s.at
		for isLetter(s.peek(0)) || isDigit(s.peek(0)) {
			s.at++
		}
		t.text = s.src[from:s.at]
		t.kind = nameToken
		if reserved[t.text] {
			t.kind = t.text
		}
	case isDigit(c) || c == '.' && isDigit(s.peek(1)):
		t.kind, t.number = numberToken, s.scanNumber()
	case c == '"' || c == '\'':
		t.kind, t.text = stringToken, s.quoted(c)
	case c == '[' && s.longBracketLevel() >= 0:
		t.kind, t.text = stringToken, s.long("string")
	default:
		t.kind = s.operator(c)
	}
	return t
}

// skip advances past white space and comments.
func (s *scanner) skip() {
	for s.at < len(s.src) {
		switch c := s.src[s.at]; {
		case c == '\n' || c == '\r':
			s.newline()
		case strings.IndexByte(whitespace, c) >= 0:
			s.at++
		case c == '-' && s.peek(1) == '-':
			s.at += 2
			if s.peek(0) == '[' && s.longBracketLevel() >= 0 {
				s.long("comment")
				continue
			}
			for s.at < len(s.src) && s.src[s.at] != '\n' && s.src[s.at] != '\r' {
				s.at++
			}
		default:
			return
		}
	}
}

// newline advances past a line ending of one or two bytes, and increments the line number.
func (s *scanner) newline() {
	c := s.src[s.at]
	s.at++
	if next := s.peek(0); (next == '\n' || next == '\r') && next != c {
		s.at++
	}
	s.line++
}

func (s *scanner) operator(c byte) string {
	for _, op := range [...]string{"...", "..", "==", "~=", "<=", ">="} {
		if strings.HasPrefix(s.src[s.at:], op) {
			s.at += len(op)
			return op
		}
	}
	s.at++
	if strings.IndexByte("+-*/%^#<>=(){}[];:,.", c) < 0 {
		s.fail(s.line, "unexpected symbol", string(rune(c)))
	}
	return s.src[s.at-1 : s.at]
}

func (s *scanner) scanNumber() float64 {
	from := s.at
	for isDigit(s.peek(0)) || s.peek(0) == '.' {
		s.at++
	}
	if c := s.peek(0); (c == 'e' || c == 'E') && (s.peek(1) == '+' || s.peek(1) == '-') {
		s.at += 2
	}
	for isLetter(s.peek(0)) || isDigit(s.peek(0)) {
		s.at++
	}
	f, ok := parseNumber(s.src[from:s.at])
	if !ok {
		s.fail(s.line, "malformed number", s.src[from:s.at])
	}
	return f
}

const escapes = "a\ab\bf\fn\nr\rt\tv\v"

func (s *scanner) quoted(quote byte) string {
	from := s.at
	s.at++
	var out strings.Builder
	for {
		c := s.peek(0)
		switch {
		case s.at >= len(s.src):
			s.fail(s.line, "unfinished string", endToken)
		case c == '\n' || c == '\r':
			s.fail(s.line, "unfinished string", s.src[from:s.at])
		case c == quote:
			s.at++
			return out.String()
		case c != '\\':
			out.WriteByte(c)
			s.at++
			continue
		}
		s.at++
		c = s.peek(0)
		switch i := strings.IndexByte(escapes, c); {
		case s.at >= len(s.src):
			continue // The source ends after the backslash. The next iteration reports the unfinished string.
		case c == '\n' || c == '\r':
			s.newline()
			out.WriteByte('\n')
		case isDigit(c):
			n, escape := 0, s.at-1
			for i := 0; i < 3 && isDigit(s.peek(0)); i++ {
				n = n*10 + int(s.peek(0)-'0')
				s.at++
			}
			if n > 255 {
				s.fail(s.line, "escape sequence too large", s.src[from:escape])
			}
			out.WriteByte(byte(n))
		case i >= 0 && i%2 == 0:
			out.WriteByte(escapes[i+1])
			s.at++
		default:
			out.WriteByte(c)
			s.at++
		}
	}
}

// longBracketLevel returns the number of equals signs in the opening long bracket, such as [==[, at the current
// position. It returns -1 if no long bracket starts there.
func (s *scanner) longBracketLevel() int {
	n := 0
	for s.peek(1+n) == '=' {
		n++
	}
	if s.peek(1+n) != '[' {
		return -1
	}
	return n
}

func (s *scanner) long(what string) string {
	equals := s.longBracketLevel()
	end := "]" + strings.Repeat("=", equals) + "]"
	s.at += equals + 2
	if s.at < len(s.src) && (s.src[s.at] == '\n' || s.src[s.at] == '\r') {
		s.newline()
	}
	var out strings.Builder
	for s.at < len(s.src) {
		switch c := s.src[s.at]; {
		case c == ']' && strings.HasPrefix(s.src[s.at:], end):
			s.at += len(end)
			return out.String()
		case c == '\n' || c == '\r':
			s.newline()
			out.WriteByte('\n')
		default:
			out.WriteByte(c)
			s.at++
		}
	}
	s.fail(s.line, "unfinished long "+what, endToken)
	return ""
}
