package compat

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
)

// A redisConn is a minimal Redis client.
type redisConn struct {
	net.Conn
	in *bufio.Reader
}

func newRedisConn(nc net.Conn) *redisConn { return &redisConn{nc, bufio.NewReader(nc)} }

// A redisError is an error response.
type redisError string

func (e redisError) Error() string { return string(e) }

// do sends a command and returns the response as text. An array is formatted as its elements in brackets, separated by
// spaces.
func (c *redisConn) do(args ...string) (string, error) {
	if err := c.SetDeadline(time.Now().Add(testutil.Timeout)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(c, fronttest.Command(args...)); err != nil {
		return "", err
	}
	return c.read()
}

func (c *redisConn) read() (string, error) {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return "", err
	}
	kind, text := line[0], strings.TrimSuffix(line[1:], "\r\n")
	n, _ := strconv.Atoi(text)
	switch {
	case kind == '-':
		return "", redisError(text)
	case kind != '$' && kind != '*':
		return text, nil
	case n < 0:
		return "nil", nil
	case kind == '$':
		b := make([]byte, n+len("\r\n"))
		_, err := io.ReadFull(c.in, b)
		return string(b[:n]), err
	}
	elements := make([]string, n)
	for i := range elements {
		var failed error
		elements[i], failed = c.read()
		err = errors.Join(err, failed)
	}
	return "[" + strings.Join(elements, " ") + "]", err
}

// A counterClient runs transactions that increment three counters together: a string, a hash field and the length of a
// list. It alternates between MULTI and a Lua script, and is the only writer of its keys. If transactions are atomic,
// the three counters are always equal. If each transaction runs exactly once, they grow by one each time.
type counterClient struct {
	name    string // the prefix of this client's Redis keys
	address string

	committed atomic.Int64 // transactions that were acknowledged
	failed    atomic.Int64 // transactions that got an error response, and may or may not have run
	lastError atomic.Value // the most recent error response
}

const incrementScript = `return {redis.call('INCR', KEYS[1]), redis.call('HINCRBY', KEYS[2], 'n', 1),
	redis.call('RPUSH', KEYS[3], '')}`

// run runs transactions until ctx is done. It returns an error if a result is wrong or the connection fails.
func (c *counterClient) run(ctx context.Context) error {
	nc, err := net.Dial("tcp", c.address)
	if err != nil {
		return err
	}
	defer nc.Close()
	conn := newRedisConn(nc)
	for i, last := 0, int64(0); ctx.Err() == nil; i++ {
		time.Sleep(loadPause)
		got, err := c.increment(conn, i%2 == 0)
		if refused := redisError(""); errors.As(err, &refused) {
			c.lastError.Store(refused)
			c.failed.Add(1)
			continue
		} else if err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		var text, field, length int64
		_, err = fmt.Sscanf(got, "[%d %d %d]", &text, &field, &length)
		committed := c.committed.Add(1)
		if err != nil || text != field || text != length || text <= last || text > committed+c.failed.Load() {
			return fmt.Errorf("%s: got %s after %d, with %d committed and %d failed transactions", c.name, got, last,
				committed, c.failed.Load())
		}
		last = text
	}
	return nil
}

func (c *counterClient) increment(conn *redisConn, byScript bool) (string, error) {
	text, hash, list := c.name+":string", c.name+":hash", c.name+":list"
	if byScript {
		return conn.do("EVAL", incrementScript, "3", text, hash, list)
	}
	for _, command := range [][]string{{"MULTI"}, {"INCR", text}, {"HINCRBY", hash, "n", "1"}, {"RPUSH", list, ""}} {
		if _, err := conn.do(command...); err != nil {
			return "", fmt.Errorf("%s was not queued: %v", command[0], err)
		}
	}
	return conn.do("EXEC")
}
