package fronttest

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// A Codec converts between the lines of a conversation file and one of memcached's wire formats.
type Codec interface {
	Request(line string) string // returns the bytes to send for line
	Answer(b []byte, versions *Versions) string
	ping() (request, answer string) // returns a no-op request and its response
	flush() string
}

// Versions lists the CAS values that a server has returned, in order of first appearance. Conversations show them as
// v1, v2 and so on, so that responses from different servers can be compared.
type Versions []string

func (v *Versions) number(version string) string {
	if version == "0" { // Leave the CAS value 0 unchanged, because it never identifies a version of a record.
		return version
	}
	for i, s := range *v {
		if s == version {
			return fmt.Sprint("v", i+1)
		}
	}
	*v = append(*v, version)
	return fmt.Sprint("v", len(*v))
}

// Memcached returns a [Partner], a function that replays test conversations, for the memcached server at addr. The
// Partner deletes all records before each conversation. If slowly is true, it sends the requests one byte at a time.
func Memcached(addr string, codec Codec, slowly bool) Partner {
	return func(t *testing.T, c *Conversation) string { return converseMemcached(t, c, addr, codec, slowly) }
}

func converseMemcached(t *testing.T, c *Conversation, addr string, codec Codec, slowly bool) string {
	t.Helper()
	p := Dial(t, addr)
	ping, pong := codec.ping()
	var got []byte
	var known Versions
	send := func(s string) {
		if !slowly || len(s) > 1<<12 {
			p.Write([]byte(s)) // ignore errors: the server may have closed the connection
			return
		}
		for i := range len(s) {
			p.Write([]byte(s[i : i+1]))
		}
	}
	sync := func() {
		send(ping)
		b := make([]byte, 1)
		for from := len(got); !bytes.HasSuffix(got[from:], []byte(pong)); got = append(got, b[0]) {
			if _, err := p.Read(b); err != nil {
				t.Fatalf("%s: read failed: %v; received so far: %q", c.Name, err, got)
			}
		}
		got = got[:len(got)-len(pong)]
	}
	send(codec.flush())
	sync()
	got = nil
	var ask strings.Builder
	for _, line := range c.Send {
		if strings.Contains(line, "$CAS") {
			send(ask.String())
			ask.Reset()
			sync()
			codec.Answer(got, &known)
			line = strings.ReplaceAll(line, "$CAS", known[len(known)-1])
		}
		ask.WriteString(codec.Request(line))
	}
	send(ask.String())
	p.CloseWrite()
	b := make([]byte, 1<<16)
	for {
		n, err := p.Read(b)
		got = append(got, b[:n]...)
		if err != nil {
			// The server has closed the connection. The read fails with a connection reset instead of EOF if the server
			// left requests unread.
			break
		}
	}
	known = nil
	return codec.Answer(got, &known)
}

// textVersions matches the CAS value in a response header of memcached's text protocol. Such a header has at most
// maxHeader bytes.
var textVersions = regexp.MustCompile(`^(VALUE \S+ \d+ \d+ |(?:HD|VA|EX|NS|NF|EN)[^\r]* c|ME .*cas=)(\d+)`)

const maxHeader = 1 << 10

// Text is the Codec for memcached's text protocol. It appends \r\n to each line of a conversation, unless the line ends
// with \n or \c. A trailing \c is removed.
type Text struct{}

func (Text) Request(line string) string {
	if s, ok := strings.CutSuffix(line, `\c`); ok {
		return Unquote(s)
	}
	if strings.HasSuffix(line, `\n`) {
		return Unquote(line)
	}
	return Unquote(line) + "\r\n"
}

func (Text) Answer(b []byte, v *Versions) string {
	var out strings.Builder
	for line := range strings.Lines(string(b)) {
		if m := textVersions.FindStringSubmatch(line[:min(len(line), maxHeader)]); m != nil {
			line = m[1] + v.number(m[2]) + line[len(m[0]):]
		}
		if s, ok := strings.CutSuffix(line, "\r\n"); ok {
			out.WriteString(Quote(s) + "\n")
		} else {
			out.WriteString(Quote(line) + `\c` + "\n")
		}
	}
	return out.String()
}

func (Text) ping() (string, string) { return "mn\r\n", "MN\r\n" }
func (Text) flush() string          { return "flush_all\r\n" }

// Binary is the Codec for memcached's binary protocol. A line is an opcode in hex, followed in any order by k=KEY,
// e=EXTRAS (in hex), v=VALUE and cas=N. To build a malformed request, add body=SIZE or magic=BYTE (in hex).
type Binary struct{}

func (Binary) Request(line string) string {
	words := strings.Fields(line)
	must := func(s string) []byte {
		b, err := hex.DecodeString(s)
		if err != nil {
			panic(err)
		}
		return b
	}
	h := make([]byte, 24)
	h[0] = 0x80
	h[1] = must(words[0])[0]
	h[15] = byte(len(line))
	var key, extras, value string
	body := -1
	for _, w := range words[1:] {
		name, arg, _ := strings.Cut(w, "=")
		switch name {
		case "k":
			key = Unquote(arg)
		case "e":
			extras = string(must(arg))
		case "v":
			value = Unquote(arg)
		case "cas":
			// h[15] is part of the header's "opaque" field, which this codec derives from the length of the input line.
			// The line's CAS value differs between servers, so subtract its extra digits to keep the field
			// reproducible.
			h[15] -= byte(len(arg) - 1)
			n, _ := strconv.ParseUint(arg, 10, 64)
			binary.BigEndian.PutUint64(h[16:], n)
		case "body":
			body, _ = strconv.Atoi(arg)
		case "magic":
			h[0] = must(arg)[0]
		default:
			panic(w)
		}
	}
	if body < 0 {
		body = len(extras + key + value)
	}
	binary.BigEndian.PutUint16(h[2:], uint16(len(key)))
	h[4] = byte(len(extras))
	binary.BigEndian.PutUint32(h[8:], uint32(body))
	return string(h) + extras + key + value
}

func (Binary) Answer(b []byte, v *Versions) string {
	var out strings.Builder
	for len(b) >= 24 {
		h := b[:24]
		extras := int(h[4])
		key := int(binary.BigEndian.Uint16(h[2:]))
		body := int(binary.BigEndian.Uint32(h[8:]))
		if len(b) < 24+body {
			break
		}
		rest := b[24 : 24+body]
		fmt.Fprintf(&out, "%x %02x status %x opaque %d", h[0], h[1], h[6:8], binary.BigEndian.Uint32(h[12:]))
		if n := binary.BigEndian.Uint64(h[16:]); n != 0 {
			fmt.Fprintf(&out, " %s", v.number(strconv.FormatUint(n, 10)))
		}
		fmt.Fprintf(&out, " e=%x k=%s v=%s\n", rest[:extras], Quote(string(rest[extras:extras+key])),
			Quote(string(rest[extras+key:])))
		b = b[24+body:]
	}
	if len(b) > 0 {
		fmt.Fprintf(&out, "and %s\n", Quote(string(b)))
	}
	return out.String()
}

func (c Binary) ping() (string, string) {
	return c.Request("0a"), "\x81\x0a" + strings.Repeat("\x00", 13) + "\x02" + strings.Repeat("\x00", 8)
}
func (c Binary) flush() string { return c.Request("18") }
