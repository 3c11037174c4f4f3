package accessrules

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// A redisConn is a Redis client. Its commands are strings with the arguments separated by spaces. Within an argument,
// "~" stands for a space.
type redisConn struct {
	t *testing.T
	*workload.Conn
}

// These are the results of redisConn.receive if no reply arrives.
const (
	silence = "(silence)"
	closed  = "(closed)"
)

func words(command string) []string {
	args := strings.Fields(command)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "~", " ")
	}
	return args
}

func (c redisConn) send(commands ...string) {
	c.t.Helper()
	var all [][]string
	for _, command := range commands {
		all = append(all, words(command))
	}
	if len(all) > 0 {
		testutil.OK(c.t, c.Send(all...))
	}
}

// receive returns the next reply. If the reply is or contains an error, it returns "-" and the error.
func (c redisConn) receive() string {
	reply, err := c.Receive()
	var refusal workload.ErrorReply
	switch {
	case errors.As(err, &refusal):
		return "-" + string(refusal)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return silence
	case err != nil:
		return closed
	}
	return reply
}

func (c redisConn) do(command string) string {
	c.t.Helper()
	c.send(command)
	return c.receive()
}

// must sends commands as one pipeline, and fails the test unless all succeed.
func (c redisConn) must(commands ...string) {
	c.t.Helper()
	c.send(commands...)
	for _, command := range commands {
		if reply := c.receive(); failed(reply) {
			c.t.Fatalf("%.80s: %s", command, reply)
		}
	}
}

func failed(reply string) bool {
	return reply == silence || reply == closed || len(reply) > 2 && reply[0] == '-' && reply[1] >= 'A'
}

// want sends command, and checks that the reply is want. If want is an error, it may be the start of the reply.
func (c redisConn) want(command, want string) {
	c.t.Helper()
	expect(c.t, command, c.do(command), want)
}

func expect(t *testing.T, what, got, want string) {
	t.Helper()
	if got != want && !(failed(want) && strings.HasPrefix(got, want)) {
		t.Errorf("%.80s: got %.300q, want %.300q", what, got, want)
	}
}

const noPerm = "-NOPERM"

const (
	secret      = "hush"
	noAuth      = "-NOAUTH"
	newPassword = "a-new-" + secret + "-password-0123456789"
)
