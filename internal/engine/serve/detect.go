package serve

import (
	"bytes"
	"errors"
)

// WrongProtocol returns the error for a client that uses the wrong protocol. own names the server's protocol. other
// names the protocol that the client appears to speak, and is empty if that is unknown.
func WrongProtocol(own, other string) error {
	if other == "" {
		return errors.New("the client does not speak " + own)
	}
	return errors.New("the client speaks " + other + ", not " + own)
}

// DetectProtocol guesses a client's protocol from b, the first bytes that the client sent. It returns the protocol's
// name, or "" if it is not recognized.
func DetectProtocol(b []byte) string {
	switch {
	case len(b) == 0:
	case b[0] == 0x16: // the type byte of a TLS handshake record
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
