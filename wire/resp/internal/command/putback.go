package command

import (
	"bytes"
	"slices"
	"strings"
)

// UndoCommand returns the command that undoes a blocking pop: it puts the elements in c.Out back where they came from.
func (c *Call) UndoCommand() [][]byte {
	values := scalarsOf(c.Out)
	key, elements := values[0], values[1:]
	slices.Reverse(elements) // The last element must be pushed first, and ZADD takes a score before its member.
	head := [][]byte{[]byte("lpush"), key}
	if strings.HasPrefix(c.Spec.Name, "bz") {
		head = [][]byte{[]byte("zadd"), key, []byte("NX")}
	} else if c.poppedFromRight() {
		head[0] = []byte("rpush")
	}
	return append(head, elements...)
}

func (c *Call) poppedFromRight() bool {
	if !c.Is("blmpop") {
		return c.Is("brpop")
	}
	_, right, _, _ := parseMPop(c.Args, 2, "LEFT", "RIGHT")
	return right
}

// scalarsOf returns the bulk strings and doubles in reply, a well-formed reply of nested arrays, in order.
func scalarsOf(reply []byte) (values [][]byte) {
	for len(reply) > 0 {
		line, rest, _ := bytes.Cut(reply, []byte("\r\n"))
		reply = rest
		switch line[0] {
		case ',':
			values = append(values, line[1:])
		case '$':
			n, _ := ParseInt(line[1:])
			values, reply = append(values, rest[:n]), rest[n+int64(len("\r\n")):]
		}
	}
	return values
}
