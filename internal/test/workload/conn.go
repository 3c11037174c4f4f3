package workload

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

// These errors mean that a request has certainly had no effect. After any other error, the request's outcome is
// unknown.
var (
	errNotSent     = errors.New("not sent")
	errFull        = errors.New("refused for lack of space")
	errUnavailable = errors.New("reported as not executed")
)

// errInDoubt means that the server has reported an unknown outcome.
var errInDoubt = errors.New("reported as in doubt")

func refused(err error) bool {
	return errors.Is(err, errNotSent) || errors.Is(err, errFull) || errors.Is(err, errUnavailable)
}

// A command is a Redis command with its arguments, which are formatted by fmt.Sprint.
type command []any

// multi wraps commands in a transaction.
func multi(commands ...command) []command {
	return append(append([]command{{"MULTI"}}, commands...), command{"EXEC"})
}

// A reply is a RESP value. A null has neither text nor items.
type reply struct {
	text  string // value of a string or an integer
	items []reply
	null  bool
}

// String returns r as text. An array is its elements in brackets, separated by spaces, and a null is "nil".
func (r reply) String() string {
	switch {
	case r.null:
		return "nil"
	case r.items != nil:
		return fmt.Sprint(r.items)
	}
	return r.text
}

// texts returns the text of each element of the array reply r.
func (r reply) texts() (all []string) {
	for _, item := range r.items {
		all = append(all, item.text)
	}
	return all
}

// do sends commands as one pipeline on a new connection, and returns the last reply and the first error.
func (c *client) do(e Endpoint, commands ...command) (last reply, err error) {
	replies, err := c.doAll(e, commands...)
	if len(replies) == 0 {
		return reply{}, err
	}
	return replies[len(replies)-1], err
}

// doAll is like do, but returns all replies, including the reply to the SELECT that it sends if c.db is not 0.
func (c *client) doAll(e Endpoint, commands ...command) (replies []reply, err error) {
	if c.Gate != nil {
		c.Gate.Lock()
		defer c.Gate.Unlock()
	}
	if c.db != 0 {
		commands = append([]command{{"SELECT", c.db}}, commands...)
	}
	conn, err := c.send(e, commands...)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	in := bufio.NewReader(conn)
	for _, command := range commands {
		r, broken := readReply(in, func(message string) { err = cmp.Or(err, c.classify(e, command, message)) })
		if broken != nil {
			return nil, broken
		}
		replies = append(replies, r)
	}
	return replies, err
}

// send connects to e and writes commands, without reading the replies.
func (c *client) send(e Endpoint, commands ...command) (net.Conn, error) {
	var out []byte
	for _, command := range commands {
		out = appendCommand(out, command)
	}
	return c.sendBytes(e.Dial, out)
}

// sendBytes opens a connection with dial, and writes out to it.
func (c *client) sendBytes(dial func(context.Context) (net.Conn, error), out []byte) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), c.Timeout)
	defer cancel()
	conn, err := dial(ctx)
	if err != nil {
		return nil, errors.Join(errNotSent, err)
	}
	_ = conn.SetDeadline(time.Now().Add(c.Timeout))
	if _, err := conn.Write(out); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// classify converts an error response to a Go error. It fails the workload if no injected fault can explain the
// response.
func (c *client) classify(e Endpoint, sent command, message string) error {
	switch {
	case strings.HasPrefix(message, "OOM"):
		return errFull
	case strings.HasPrefix(message, "UNAVAILABLE"), strings.HasPrefix(message, "LOADING"):
		return errUnavailable
	case strings.HasPrefix(message, "INDOUBT"):
		return errInDoubt
	case strings.HasPrefix(message, "LIMIT the script takes too long"):
	case strings.Contains(message, "NOTYET"):
		c.Fail(OldLevel, "%s: %v at %s: %s", c.key, sent[0], e.Name, message)
	default:
		c.Fail(UnexpectedError, "%s: %v at %s: %s", c.key, sent[0], e.Name, message)
	}
	return errors.New(message)
}

// maxReplyBytes limits the length of a string in a reply. It admits the largest value of a server.
const maxReplyBytes = 4 << 20

// readReply reads one RESP value, and calls onError for each error reply that the value contains.
func readReply(in *bufio.Reader, onError func(message string)) (r reply, err error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return r, err
	}
	kind, text := line[0], strings.TrimSpace(string(line[1:]))
	n, _ := strconv.Atoi(text)
	switch {
	case kind == '+', kind == ':':
		r.text = text
	case kind == '-':
		onError(text)
	case kind == '_', n < 0:
		r.null = true
	case kind == '*', kind == '>', kind == '~', kind == '%': // an array, push, set or map
		r.items = []reply{}
		if kind == '%' {
			n *= 2
		}
		for ; n > 0 && err == nil; n-- {
			var item reply
			item, err = readReply(in, onError)
			r.items = append(r.items, item)
		}
	case kind != '$' || n > maxReplyBytes:
		onError(fmt.Sprintf("malformed reply of type %q", kind))
	default:
		data := make([]byte, n+len("\r\n"))
		_, err = io.ReadFull(in, data)
		r.text = string(data[:n])
	}
	return r, err
}
