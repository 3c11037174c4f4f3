package resp

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/distcache/distcache/internal/core/serve"
)

const (
	maxInline    = 64 << 10 // bytes of an inline command
	maxHeader    = 64       // bytes of a line with a length
	maxArguments = 1 << 16  // of a command
	maxCount     = 1 << 20  // arguments of a command that is refused; with more, the connection is closed

	// As in Redis, a client that has not given the password may send only what is needed for that.
	maxUnauthArgs = 10
	maxUnauthBulk = 16 << 10
)

// An input takes commands off the bytes that have arrived:
//
//	*2\r\n$3\r\nGET\r\n$1\r\nk\r\n    two arguments, each with its length
//	GET k\r\n                         the same inline, with quotes as a shell has them
//
// It remembers how much of an unfinished command it has looked at, so that a command that arrives in many pieces costs
// no more than one that arrives whole.
type parser struct {
	maxValue  int
	needsAuth bool // the password is still to be given

	offset   int    // so many bytes of the command have been looked at
	argsLeft int    // arguments still to come
	spans    []span // the arguments that are there
	args     [][]byte

	skipArgs  int // arguments still to come of a command that was refused
	skipBytes int // bytes still to come of one of them, with the line end behind it
}

type span struct{ from, to int32 }

var (
	// A command that is too large is skipped, and the connection goes on.
	errLarge = errors.New("a value is too large")
	errLong  = errors.New("a command is too long")
)

// foreign is the error for a client that speaks another protocol.
func wrongProtocol(other string) error { return serve.WrongProtocol("Redis' protocol", other) }

// A protocolError ends the connection. The client hears Redis' words for that; detail, which quotes the client, is not
// logged.
type protocolError struct{ text, detail string }

func (e protocolError) Error() string { return "RESP: " + e.text }

// next takes a command, or a part of one that was refused. There are no arguments when no command has been taken. They
// are lent until the next call.
func (p *parser) next(b []byte) (taken int, args [][]byte, err error) {
	switch {
	case p.skipBytes > 0:
		taken = min(len(b), p.skipBytes)
		p.skipBytes -= taken
		return taken, nil, nil
	case p.skipArgs > 0:
		size, next, err := p.bulk(b, 0)
		if next > 0 {
			p.skipArgs--
			p.skipBytes = size + 2
		}
		return next, nil, err
	case p.argsLeft > 0:
	case b[0] != '*':
		return p.inline(b)
	default:
		count, next, err := p.count(b)
		if err != nil || next == 0 || count <= 0 {
			return next, nil, err
		}
		if count > maxArguments {
			p.skipArgs = count
			return next, nil, errLong
		}
		p.argsLeft, p.offset = count, next
	}
	for p.argsLeft > 0 {
		size, next, err := p.bulk(b, p.offset)
		if err != nil || next == 0 {
			return 0, nil, err
		}
		if size > p.maxValue {
			err = errLarge
		} else if next+size+2 > maxCommand {
			err = errLong
		}
		if err != nil {
			p.skipArgs, p.skipBytes = p.argsLeft-1, size+2
			p.clear()
			return next, nil, err
		}
		if len(b) < next+size+2 {
			return 0, nil, nil
		}
		p.spans = append(p.spans, span{int32(next), int32(next + size)})
		p.offset = next + size + 2
		p.argsLeft--
	}
	p.args = p.args[:0]
	for _, s := range p.spans {
		p.args = append(p.args, b[s.from:s.to:s.to])
	}
	taken, args = p.offset, p.args
	p.clear()
	return taken, args, nil
}

// skip abandons the incomplete command, and returns how many of its bytes are taken. The others are skipped as they
// arrive. The result is false for an inline command, which is short.
func (p *parser) skip() (taken int, ok bool) {
	if p.argsLeft == 0 {
		return 0, false
	}
	taken, p.skipArgs = p.offset, p.argsLeft
	p.clear()
	return taken, true
}

// clear forgets the command. It keeps the memory for the next one unless that is much.
func (p *parser) clear() {
	p.offset, p.argsLeft, p.spans = 0, 0, p.spans[:0]
	if cap(p.spans) > 64 {
		p.spans, p.args = nil, nil
	}
}

// line finds the line at a place, without its first byte, and where the next begins: 0 if the line is not whole.
func headerLine(b []byte, at int) (rest []byte, next int, tooLong bool) {
	b = b[at:]
	end := bytes.IndexByte(b[:min(len(b), maxHeader)], '\r')
	switch {
	case end < 0:
		return nil, 0, len(b) >= maxHeader
	case len(b) < end+2:
		return nil, 0, false
	}
	return b[min(1, end):end], at + end + 2, false
}

// count reads how many arguments a command has.
func (p *parser) count(b []byte) (count, next int, err error) {
	rest, next, tooLong := headerLine(b, 0)
	if tooLong {
		return 0, 0, protocolError{text: "too big mbulk count string"}
	}
	if next == 0 {
		return 0, 0, nil
	}
	n, ok := integer(rest)
	switch {
	case !ok || n > maxCount:
		return 0, 0, protocolError{text: "invalid multibulk length"}
	case p.needsAuth && n > maxUnauthArgs:
		return 0, 0, protocolError{text: "unauthenticated multibulk length"}
	}
	return int(max(n, 0)), next, nil
}

// bulk reads how long the argument at a place is.
func (p *parser) bulk(b []byte, at int) (size, next int, err error) {
	rest, next, tooLong := headerLine(b, at)
	if tooLong {
		return 0, 0, protocolError{text: "too big bulk count string"}
	}
	if next == 0 {
		return 0, 0, nil
	}
	if b[at] != '$' {
		return 0, 0, protocolError{text: "expected '$'", detail: fmt.Sprintf(", got '%s'", b[at:at+1])}
	}
	n, ok := integer(rest)
	switch {
	case !ok || n < 0 || n > 512<<20:
		return 0, 0, protocolError{text: "invalid bulk length"}
	case p.needsAuth && n > maxUnauthBulk:
		return 0, 0, protocolError{text: "unauthenticated bulk length"}
	}
	return int(n), next, nil
}

// inline takes an inline command.
func (p *parser) inline(b []byte) (taken int, args [][]byte, err error) {
	if b[0] >= 0x80 || b[0] < ' ' && !isSpace(b[0]) {
		if other := serve.DetectProtocol(b); other != "" {
			return 0, nil, wrongProtocol(other)
		}
		return 0, nil, protocolError{text: "expected a command"}
	}
	end := bytes.IndexByte(b[p.offset:], '\n')
	if end < 0 {
		if p.offset = len(b); p.offset > maxInline {
			return 0, nil, protocolError{text: "too big inline request"}
		}
		return 0, nil, nil
	}
	end += p.offset
	p.offset = 0
	args, ok := splitInline(bytes.TrimSuffix(b[:end], []byte("\r")))
	if !ok {
		return 0, nil, protocolError{text: "unbalanced quotes in request"}
	}
	if slices.ContainsFunc(args, func(arg []byte) bool { return len(arg) > p.maxValue }) {
		return end + 1, nil, errLarge
	}
	return end + 1, args, nil
}

func isSpace(c byte) bool { return c == ' ' || c >= '\t' && c <= '\r' }

// split finds the words of an inline command. The result is false if a quote has no end, or no space behind its end.
func splitInline(line []byte) (words [][]byte, ok bool) {
	line, _, _ = bytes.Cut(line, []byte{0})
	for {
		for len(line) > 0 && isSpace(line[0]) {
			line = line[1:]
		}
		if len(line) == 0 {
			return words, true
		}
		word := []byte{} // an empty one in quotes is a word too
		for len(line) > 0 && !isSpace(line[0]) {
			quote := line[0]
			if quote != '"' && quote != '\'' {
				word = append(word, quote)
				line = line[1:]
				continue
			}
			if word, line, ok = unquote(word, line[1:], quote); !ok || len(line) > 0 && !isSpace(line[0]) {
				return nil, false
			}
		}
		words = append(words, word)
	}
}

// unquote appends what stands before the closing quote to word. Rest is what is behind it.
func unquote(word, line []byte, quote byte) (_, rest []byte, ok bool) {
	for len(line) > 0 {
		c := line[0]
		line = line[1:]
		switch {
		case c == quote:
			return word, line, true
		case c != '\\' || len(line) == 0:
		case quote == '\'':
			if line[0] == quote {
				c, line = quote, line[1:]
			}
		default:
			c, line = escaped(line)
		}
		word = append(word, c)
	}
	return nil, nil, false
}

// escaped is the byte that stands behind a backslash.
func escaped(line []byte) (c byte, rest []byte) {
	if line[0] == 'x' && len(line) > 2 {
		if n, err := strconv.ParseUint(string(line[1:3]), 16, 8); err == nil {
			return byte(n), line[3:]
		}
	}
	if i := bytes.IndexByte([]byte("nrtba"), line[0]); i >= 0 {
		return "\n\r\t\b\a"[i], line[1:]
	}
	return line[0], line[1:]
}

// integer reads a number as Redis does: without spaces, plus sign or leading zeros.
func integer(b []byte) (n int64, ok bool) {
	digits := bytes.TrimPrefix(b, []byte("-"))
	if len(digits) == 0 || len(digits) > 19 || digits[0] == '0' {
		return 0, len(b) == 1 && b[0] == '0'
	}
	var sum uint64 // has room for 19 digits
	for _, c := range digits {
		if c < '0' || c > '9' {
			return 0, false
		}
		sum = sum*10 + uint64(c-'0')
	}
	if len(digits) < len(b) {
		return -int64(sum), sum <= 1<<63
	}
	return int64(sum), sum < 1<<63
}
