package fronttest

import (
	"errors"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// A RedisConn is a Redis client. Its commands are strings that [Words] splits, and its replies are the texts of
// [workload.Conn].
type RedisConn struct {
	T *testing.T
	*workload.Conn
}

// These are the results of [RedisConn.Receive] if no reply arrives.
const (
	Silence = "(silence)"
	Closed  = "(closed)"
)

// These are the starts of common error replies, for [RedisConn.Want].
const (
	NoPerm = "-NOPERM"
	OOM    = "-OOM"
)

// NewRedisConn returns a client that uses the connection nc, and waits for each reply for at most timeout.
func NewRedisConn(t *testing.T, nc net.Conn, timeout time.Duration) RedisConn {
	return RedisConn{t, workload.NewConn(nc, timeout)}
}

// Words splits command at its spaces. Within a word, "~" stands for a space.
func Words(command string) []string {
	args := strings.Fields(command)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "~", " ")
	}
	return args
}

// Send writes commands as one pipeline, without reading the replies.
func (c RedisConn) Send(commands ...string) {
	c.T.Helper()
	var all [][]string
	for _, command := range commands {
		all = append(all, Words(command))
	}
	if len(all) > 0 {
		testutil.OK(c.T, c.Conn.Send(all...))
	}
}

// Receive returns the next reply. If the reply is or contains an error, it returns "-" and the error.
func (c RedisConn) Receive() string {
	reply, err := c.Conn.Receive()
	var refusal workload.ErrorReply
	switch {
	case errors.As(err, &refusal):
		return "-" + string(refusal)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return Silence
	case err != nil:
		return Closed
	}
	return reply
}

// Arrived is like Receive, but does not let the clock advance noticeably.
func (c RedisConn) Arrived() string {
	timer := time.AfterFunc(time.Millisecond, func() { _ = c.SetReadDeadline(time.Now()) })
	defer timer.Stop()
	return c.Receive()
}

// Do sends command, and returns the next reply.
func (c RedisConn) Do(command string) string {
	c.T.Helper()
	c.Send(command)
	return c.Receive()
}

// Must sends commands as one pipeline, and fails the test unless all succeed.
func (c RedisConn) Must(commands ...string) {
	c.T.Helper()
	c.Send(commands...)
	for _, command := range commands {
		if reply := c.Receive(); Failed(reply) {
			c.T.Fatalf("%.80s: %s", command, reply)
		}
	}
}

// Want sends command, and checks its reply with [Expect].
func (c RedisConn) Want(command, want string) {
	c.T.Helper()
	Expect(c.T, command, c.Do(command), want)
}

// Failed reports whether reply, a result of [RedisConn.Receive], is an error or stands for a missing reply.
func Failed(reply string) bool {
	isError := len(reply) > 2 && reply[0] == '-' && reply[1] >= 'A'
	return isError || reply == Silence || reply == Closed
}

// Expect checks that the reply got is want. If want is an error, it may be the start of the reply.
func Expect(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want && !(Failed(want) && strings.HasPrefix(got, want)) {
		t.Errorf("%.80s: got %.300q, want %.300q", what, got, want)
	}
}
