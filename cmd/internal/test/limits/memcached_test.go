package limits

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/distcache/distcache/wire"
)

const (
	// memcachedKey is the key that the memcached get and append test cases use. Its value has half the maximum size.
	memcachedKey = "value"
	opNoop       = 0x0a
	opGetWithKey = 0x0c
)

// memcachedLoads returns the largest request for each memcached text command and each binary opcode. Each request is
// followed by a no-op command, whose response marks the end of the responses.
func memcachedLoads() (all []load) {
	text := func(line string, valueSize int) {
		all = append(all, load{protocol: "memcached", name: line[:min(len(line), 30)], read: readText,
			commands: strings.Fields(line)[:1], request: func() string {
				if valueSize > 0 {
					return line + "\r\n" + strings.Repeat("y", valueSize) + "\r\nmn\r\n"
				}
				return line + "\r\nmn\r\n"
			}})
	}
	keys := strings.Repeat(" "+memcachedKey, 20)
	for _, line := range []string{"get" + keys, "gets" + strings.Repeat(" k", 5000), "gat 0 value value",
		"gats 0 value", "mg value v", "me value", "touch value 0", "incr k 1", "decr k 1", "ma k", "delete value",
		"md value", "stats", "version", "verbosity 1", "flush_all"} {
		text(line, 0)
	}
	for _, format := range []string{"set %s 0 0 %d", "add %s 0 0 %d", "replace %s 0 0 %d", "cas %s 0 0 %d 1",
		"ms %s %d"} {
		text(fmt.Sprintf(format, ownKey, wire.MaxValue), wire.MaxValue)
	}
	for _, name := range []string{"append", "prepend"} {
		text(fmt.Sprintf("%s value 0 0 %d", name, wire.MaxValue/2), wire.MaxValue/2)
	}
	for _, c := range []struct {
		opcodes      []byte
		extras, size int
		key          string
	}{
		{[]byte{0x00, 0x09, 0x0c, 0x0d, 0x04, 0x14}, 0, 0, memcachedKey},
		{[]byte{0x01, 0x02, 0x03, 0x11, 0x12, 0x13}, 8, wire.MaxValue, ownKey},
		{[]byte{0x05, 0x06, 0x15, 0x16}, 20, 0, ownKey},
		{[]byte{0x0e, 0x0f, 0x19, 0x1a}, 0, wire.MaxValue / 2, memcachedKey},
		{[]byte{0x1c, 0x1d, 0x1e, 0x23, 0x24}, 4, 0, memcachedKey},
		{[]byte{0x1b}, 4, 0, ""},
		{[]byte{0x0b, 0x10, 0x08, 0x18}, 0, 0, ""},
	} {
		for _, opcode := range c.opcodes {
			name, read := opcodeName(opcode), readBinary
			if opcode == opGetWithKey {
				read = readGetWithKey
			}
			all = append(all, load{protocol: "memcached", name: name, commands: []string{name},
				read: read, request: func() string {
					return binaryRequest(opcode, c.extras, c.key, c.size) + binaryRequest(opNoop, 0, "", 0)
				}})
		}
	}
	return all
}

func opcodeName(opcode byte) string { return fmt.Sprintf("opcode %#02x", opcode) }

func binaryRequest(opcode byte, extras int, key string, size int) string {
	header := make([]byte, 24+extras)
	header[0], header[1], header[4] = 0x80, opcode, byte(extras)
	binary.BigEndian.PutUint16(header[2:], uint16(len(key)))
	binary.BigEndian.PutUint32(header[8:], uint32(extras+len(key)+size))
	return string(header) + key + strings.Repeat("y", size)
}

// readText reads memcached text responses up to the response to the no-op command "mn", and returns the last server
// error.
func readText(r *bufio.Reader, _ int) (refusal string, err error) {
	for {
		line, err := r.ReadString('\n')
		words := strings.Fields(line)
		if err == io.EOF && line == "" && refusal != "" {
			return refusal, nil // A get that fails after it has sent values closes the connection.
		}
		if err != nil || line == "MN\r\n" {
			return refusal, err
		}
		size := -2
		switch words[0] {
		case "SERVER_ERROR":
			refusal = strings.TrimSpace(line)
		case "VALUE":
			size, _ = strconv.Atoi(words[3])
		case "VA":
			size, _ = strconv.Atoi(words[1])
		}
		if _, err := r.Discard(size + 2); err != nil {
			return "", err
		}
	}
}

// readGetWithKey is like readBinary, for a GETK, which fails by closing the connection.
func readGetWithKey(r *bufio.Reader, commands int) (refusal string, err error) {
	if _, err := r.Peek(1); err == io.EOF {
		return "out of memory or temporary failure", nil
	}
	return readBinary(r, commands)
}

// readBinary reads memcached binary responses up to the response to the no-op request, and returns the last server
// error.
func readBinary(r *bufio.Reader, _ int) (refusal string, err error) {
	for {
		var header [24]byte
		if _, err := io.ReadFull(r, header[:]); err != nil || header[1] == opNoop {
			return refusal, err
		}
		switch binary.BigEndian.Uint16(header[6:]) {
		case 0x82:
			refusal = "out of memory"
		case 0x86:
			refusal = "temporary failure"
		}
		if _, err := r.Discard(int(binary.BigEndian.Uint32(header[8:]))); err != nil {
			return "", err
		}
	}
}
