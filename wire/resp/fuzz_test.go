package resp_test

import (
	"bytes"
	"regexp"
	"strconv"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// runInput sends the given input bytes to a new, empty server, and returns all of the server's replies. The parameter
// piece is the number of bytes sent at a time.
func runInput(t *testing.T, in []byte, piece int) []byte {
	m := store.NewMemory(0)
	defer m.Close()
	s, err := resp.New(resp.Config{Store: m, AllowFlush: true})
	testutil.OK(t, err)
	defer s.Close()
	return fronttest.Answers(s, in, piece)
}

// skipReply returns the bytes after the first RESP reply in b, or nil if b does not start with a well-formed reply.
func skipReply(b []byte) (rest []byte) {
	head, rest, found := bytes.Cut(b, []byte("\r\n"))
	if !found || len(head) == 0 {
		return nil
	}
	n, err := strconv.Atoi(string(head[1:]))
	switch head[0] {
	case '+', '-', ',', '#':
		return rest
	case ':', '_':
		_, err := strconv.ParseInt(string(head[1:]), 10, 64)
		if head[0] == ':' && err == nil || len(head) == 1 {
			return rest
		}
		return nil
	case '$', '=':
		if string(head) == "$-1" {
			return rest
		}
		if err != nil || n < 0 || len(rest) < n+2 || string(rest[n:n+2]) != "\r\n" {
			return nil
		}
		return rest[n+2:]
	case '*', '%', '~':
		if head[0] == '%' {
			n *= 2
		}
		if err != nil || n < -1 {
			return nil
		}
		for range n {
			if rest = skipReply(rest); rest == nil {
				return nil
			}
		}
		return rest
	}
	return nil
}

var nondeterministic = regexp.MustCompile(`(?i)info|xadd|xpend|ttl|time|px|pexp|psetex|rand|spop`)

// FuzzCommands checks that any input produces well-formed replies, and that the replies do not depend on how the input
// is split into chunks.
func FuzzCommands(f *testing.F) {
	for _, name := range []string{"commands", "password", "streams"} {
		for _, c := range fronttest.Read(f, "testdata/"+name+".txt") {
			if in := fronttest.RESP(&c); len(in) < 2000 {
				f.Add([]byte(in), uint8(1))
			}
		}
	}
	f.Fuzz(func(t *testing.T, in []byte, piece uint8) {
		testutil.SerialBubble(t, func(t *testing.T) {
			if len(in) > 2000 {
				t.Skip() // For very long lines, the reply legitimately depends on the chunk size.
			}
			whole := runInput(t, in, len(in)+1)
			for rest := whole; len(rest) > 0; {
				if rest = skipReply(rest); rest == nil {
					t.Fatalf("input %q got the malformed reply %q", in, whole)
				}
			}
			if nondeterministic.Match(in) {
				return // Replies with statistics, times or random elements differ between runs.
			}
			if pieces := runInput(t, in, int(piece)+1); !bytes.Equal(whole, pieces) {
				t.Errorf("%q\nin pieces of %d:\n%q\nwhole:\n%q", in, int(piece)+1, pieces, whole)
			}
		})
	})
}
