package workload

import (
	"bufio"
	"cmp"
	"fmt"
	"net"
	"strconv"
	"strings"
	"time"
)

// A Conn is a minimal Redis client for tests. It returns each reply as text: an array, map, set or push is its elements
// in brackets, separated by spaces, and a null is "nil". One goroutine may send while another receives.
type Conn struct {
	net.Conn
	in      *bufio.Reader
	timeout time.Duration
}

// An ErrorReply is an error that a Redis server sent. The connection remains usable.
type ErrorReply string

func (e ErrorReply) Error() string { return string(e) }

// NewConn returns a client that uses the connection nc. Each call of Send or Receive fails after timeout.
func NewConn(nc net.Conn, timeout time.Duration) *Conn {
	return &Conn{nc, bufio.NewReader(nc), timeout}
}

// Dial connects to the Redis server at the TCP address HOST:PORT. Each call of Send or Receive fails after timeout.
func Dial(address string, timeout time.Duration) (*Conn, error) {
	nc, err := net.DialTimeout("tcp", address, timeout)
	if err != nil {
		return nil, err
	}
	return NewConn(nc, timeout), nil
}

// Do sends one command and returns the next reply.
func (c *Conn) Do(command ...string) (string, error) {
	if err := c.Send(command); err != nil {
		return "", err
	}
	return c.Receive()
}

// Send writes commands as one pipeline, without reading the replies.
func (c *Conn) Send(commands ...[]string) error {
	var out []byte
	for _, command := range commands {
		out = appendCommand(out, command)
	}
	if err := c.SetWriteDeadline(time.Now().Add(c.timeout)); err != nil {
		return err
	}
	_, err := c.Write(out)
	return err
}

// Receive returns the next reply or pushed message. If the reply is or contains an error, Receive returns the first
// error as an ErrorReply.
func (c *Conn) Receive() (string, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.timeout)); err != nil {
		return "", err
	}
	var refusal error
	r, err := readReply(c.in, func(message string) { refusal = cmp.Or(refusal, error(ErrorReply(message))) })
	return r.String(), cmp.Or(err, refusal)
}

// Read reads the raw bytes that follow the last reply that Receive returned.
func (c *Conn) Read(b []byte) (int, error) { return c.in.Read(b) }

// DiscardReply reads one RESP2 reply of any size from in, without keeping it in memory. If the reply is or contains an
// error, DiscardReply returns the start of the first error as an ErrorReply.
func DiscardReply(in *bufio.Reader) (refusal error) {
	for values := 1; values > 0; values-- {
		line, err := in.ReadString('\n')
		if err != nil {
			return err
		}
		text := strings.TrimSpace(line[1:])
		switch n, _ := strconv.Atoi(text); {
		case line[0] == '-' && refusal == nil:
			refusal = ErrorReply(fmt.Sprintf("%.100s", text)) // An error may quote a long argument.
		case line[0] == '*':
			values += max(n, 0)
		case line[0] == '$' && n >= 0:
			if _, err := in.Discard(n + len("\r\n")); err != nil {
				return err
			}
		}
	}
	return refusal
}

// appendCommand appends a command to out, as a RESP array of strings. It formats each word with fmt.Sprint.
func appendCommand[T any](out []byte, words []T) []byte {
	out = fmt.Appendf(out, "*%d\r\n", len(words))
	for i, word := range words {
		text := fmt.Sprint(word)
		if i == 0 && (text == "EXEC" || strings.HasSuffix(text, "SCAN")) {
			text = strings.ToLower(text) // In capitals, these commands would fail in the shapes for php-redis.
		}
		out = fmt.Appendf(out, "$%d\r\n%s\r\n", len(text), text)
	}
	return out
}
