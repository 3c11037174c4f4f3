package fronttest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

var clientID = regexp.MustCompile(`(\$2\r\nid\r\n):\d+`)

// Redis returns a Partner for the Redis server at addr. The Partner deletes all records before each conversation, and
// ends each conversation with QUIT. If slowly is true, it sends short conversations one byte at a time.
//
// Each line is a command whose arguments are separated by spaces. Write \x20 for a space within an argument, and "" for
// an empty argument. If a line starts with |, the rest of the line is sent as raw bytes.
func Redis(addr, password string, slowly bool) Partner {
	return func(t *testing.T, c *Conversation) string {
		t.Helper()
		p := Dial(t, addr)
		if password != "" {
			p.Send(Command("AUTH", password))
			p.Want("+OK\r\n")
		}
		p.Send(Command("FLUSHALL"))
		p.Want("+OK\r\n")
		p = Dial(t, addr)
		ask := RESP(c) + Command("QUIT")
		if slowly && len(ask) < 1<<12 {
			for i := range len(ask) {
				p.Write([]byte(ask[i : i+1])) // ignore errors: the server may have closed the connection
			}
		} else {
			p.Write([]byte(ask))
		}
		var got []byte
		b := make([]byte, 1<<16)
		for {
			n, err := p.Read(b)
			got = append(got, b[:n]...)
			if err != nil {
				// The server has closed the connection. The read fails with a connection reset instead of EOF if the
				// server left requests unread.
				break
			}
		}
		got = clientID.ReplaceAll(got, []byte("$1:1"))
		var out strings.Builder
		for line := range strings.SplitSeq(strings.TrimSuffix(string(got), "\r\n"), "\r\n") {
			out.WriteString(Quote(line) + "\n")
		}
		return out.String()
	}
}

// RealRedis starts redis-server with the given password, and returns a function that replays test conversations against
// it. It returns nil if the test flag -record is not set or redis-server is not installed.
func RealRedis(t *testing.T, password string) Partner {
	t.Helper()
	if !Recording() {
		return nil
	}
	addr := RedisServer(t, "--requirepass", password)
	if addr == "" {
		return nil
	}
	return Redis(addr, password, false)
}

// RESP returns the requests of c, encoded in the Redis protocol.
func RESP(c *Conversation) string {
	var all strings.Builder
	for _, line := range c.Send {
		if raw, ok := strings.CutPrefix(line, "|"); ok {
			all.WriteString(Unquote(raw))
			continue
		}
		args := strings.Fields(line)
		for i := range args {
			if args[i] == `""` {
				args[i] = ""
			}
			args[i] = Unquote(args[i])
		}
		all.WriteString(Command(args...))
	}
	return all.String()
}

// Command encodes a Redis command as a RESP array of bulk strings.
func Command(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, arg := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b.String()
}
