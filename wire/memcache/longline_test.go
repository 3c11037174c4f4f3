package memcache_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	longGetLine = "CLIENT_ERROR line too long: a get may have up to 1 MiB; ask for fewer keys\r\n"
	longLine    = "CLIENT_ERROR line too long: a command line may have up to 2048 bytes\r\n"
)

// padded returns a line of size bytes that consists of command, spaces and the key "a".
func padded(command string, size int) string {
	return command + strings.Repeat(" ", size-len(command)-1) + "a"
}

// TestLimitOfAGetLine checks that a get line above 1 MiB gets an error between the responses to its neighbors, and that
// no part of the line is executed.
func TestLimitOfAGetLine(t *testing.T) {
	const limit, value = 1 << 20, "VALUE a 0 1\r\nA\r\nEND\r\n"
	for _, c := range []struct {
		command string
		size    int
		want    string
	}{
		{"get", limit, value},
		{"get", limit + 1, longGetLine},
		{"gets", limit + 10_000, longGetLine},
		{"gat -1", 3 * limit, longGetLine},
	} {
		testutil.RunBubble(t, fmt.Sprint(c.command, " ", c.size), func(t *testing.T) {
			client := connect(t, fronttest.NewRemote(t), 0)
			line := padded(c.command, c.size) + "\r\n"
			go client.Write([]byte("set a 0 0 1\r\nA\r\n" + line + line + "get a\r\n"))
			client.Want("STORED\r\n" + c.want + c.want + value)
		})
	}
}

// TestLimitOfOtherLines checks that only a get may have a long line. Any other command gets an error as soon as its
// unfinished line exceeds 2048 bytes, and the connection closes.
func TestLimitOfOtherLines(t *testing.T) {
	const limit = 2048
	for _, command := range []string{"set", "delete", "touch", "mg", "ms", "getx", "GET", ""} {
		testutil.RunBubble(t, command, func(t *testing.T) {
			client := connect(t, fronttest.NewRemote(t), 0)
			client.Send("set a 0 0 1 noreply\r\nA\r\nget b\r\n" + padded(command, limit+1))
			client.Want("END\r\n" + longLine)
			if rest := client.Rest(); rest != "" {
				t.Errorf("got %q, want the end of the connection", rest)
			}
		})
	}
	testutil.RunBubble(t, "at the limit", func(t *testing.T) {
		client := connect(t, fronttest.NewRemote(t), 0)
		client.Send("mn\r\n" + padded("delete", limit) + "\r")
		client.Want("MN\r\n")
		client.Send("\n")
		client.Want("NOT_FOUND\r\n")
	})
}
