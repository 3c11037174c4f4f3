package serve

import (
	"bytes"
	"errors"
)

// Foreign is the error of a [Session] whose client speaks another protocol than its own; other may be empty.
func WrongProtocol(own, other string) error {
	if other == "" {
		return errors.New("the client does not speak " + own)
	}
	return errors.New("the client speaks " + other + ", not " + own)
}

// Speaks names the protocol that a client begins with these bytes, empty if it is none that is known here.
func DetectProtocol(b []byte) string {
	switch {
	case len(b) == 0:
	case b[0] == 0x16: // a handshake
		return "TLS"
	case b[0] == 0x80:
		return "memcached's binary protocol"
	case b[0] == '*':
		return "Redis' protocol"
	case bytes.HasPrefix(b, []byte{0, 0x11}):
		return "distcache's protocol"
	}
	line, _, _ := bytes.Cut(b, []byte("\n"))
	words := bytes.Fields(line[:min(len(line), 1<<10)])
	if len(words) == 0 {
		return ""
	}
	if bytes.HasPrefix(words[len(words)-1], []byte("HTTP/")) || bytes.HasPrefix(line, []byte("GET /")) {
		return "HTTP"
	}
	switch string(words[0]) {
	case "get", "gets", "gat", "set", "add", "replace", "append", "prepend", "cas", "delete", "incr", "decr", "touch",
		"stats", "version", "mg", "ms", "md", "ma", "mn", "me":
		return "memcached's protocol"
	}
	return ""
}
