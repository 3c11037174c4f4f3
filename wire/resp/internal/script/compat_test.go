package script_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp/internal/script"
)

// TestLikeRedis checks that scripts return the same replies as were recorded from redis-server. Each request line in
// testdata/scripts.txt is a script, which runs with the keys a and b and the arguments 1 and x.
func TestLikeRedis(t *testing.T) {
	// end is a marker that the server echoes after each script, so that the test can tell where the script's reply
	// ends.
	end := strings.Repeat("end", 27)
	var theirs fronttest.Partner
	addr := ""
	if fronttest.Recording() {
		addr = fronttest.RedisServer(t)
	}
	if addr != "" {
		theirs = func(t *testing.T, c *fronttest.Conversation) string {
			p := fronttest.Dial(t, addr)
			p.Send(fronttest.Command("FLUSHALL"))
			p.Want("+OK\r\n")
			if strings.HasPrefix(c.Name, "RESP3") {
				p.Send(fronttest.Command("HELLO", "3", "SETNAME", "x"))
				for range 100 { // skip the reply to HELLO
					if p.Line() == "*0" {
						break
					}
				}
			}
			return runConversation(t, c, func(text string) string {
				p.Send(fronttest.Command("EVAL", text, "2", "a", "b", "1", "x") + fronttest.Command("ECHO", end))
				var reply strings.Builder
				for {
					line := p.Line()
					if line == "$81" {
						p.Want(end + "\r\n")
						return reply.String()
					}
					reply.WriteString(line + "\r\n")
				}
			})
		}
	}
	fronttest.Compare(t, "testdata/scripts.txt", "", theirs, func(t *testing.T, c *fronttest.Conversation) string {
		r, db := script.New("7.0.15", 256<<20), &fakeRedis{records: map[string]string{}}
		return runConversation(t, c, func(text string) string {
			s, err := r.CompileScript([]byte(text))
			if err != nil {
				return "-ERR " + err.Error() + "\r\n"
			}
			reply, err := r.Run(t.Context(), s, &script.Call{Keys: words("a", "b"), Args: words("1", "x"),
				RESP3: strings.HasPrefix(c.Name, "RESP3"), Do: db.do, Permitted: db.may}, nil)
			testutil.OK(t, err)
			return string(reply)
		})
	})
}

// runConversation calls run for each script in c, and returns the replies as quoted lines.
func runConversation(t *testing.T, c *fronttest.Conversation, run func(text string) string) string {
	var out strings.Builder
	for _, line := range c.Send {
		reply := run(fronttest.Unquote(line))
		for line := range strings.SplitSeq(strings.TrimSuffix(reply, "\r\n"), "\r\n") {
			out.WriteString(fronttest.Quote(line) + "\n")
		}
	}
	return out.String()
}

func words(all ...string) (b [][]byte) {
	for _, s := range all {
		b = append(b, []byte(s))
	}
	return b
}

// fakeRedis is an in-memory implementation of a few Redis commands, for scripts to call in tests.
type fakeRedis struct{ records map[string]string }

func (f *fakeRedis) may(args [][]byte) (may, known bool) {
	return true, strings.EqualFold(string(args[0]), "GET")
}

func (f *fakeRedis) do(args [][]byte, resp3 bool) ([]byte, error) {
	var key string
	if len(args) > 1 {
		key = string(args[1])
	}
	v, there := f.records[key]
	bulk := func(s string) string { return "$" + strconv.Itoa(len(s)) + "\r\n" + s + "\r\n" }
	reply := "-ERR Unknown Redis command called from script\r\n"
	switch name := strings.ToUpper(string(args[0])); {
	case name == "PING":
		reply = "+PONG\r\n"
	case name == "ECHO":
		reply = bulk(key)
	case name == "GET" && len(args) != 2:
		reply = "-ERR Wrong number of args calling Redis command from script\r\n"
	case name == "GET" && there:
		reply = bulk(v)
	case name == "GET" && resp3:
		reply = "_\r\n"
	case name == "GET":
		reply = "$-1\r\n"
	case name == "SET":
		f.records[key] = string(args[2])
		reply = "+OK\r\n"
	case name == "DEL":
		delete(f.records, key)
		reply = ":0\r\n"
		if there {
			reply = ":1\r\n"
		}
	case name == "INCR":
		n, err := strconv.Atoi(v + "0"[min(len(v), 1):])
		if err != nil {
			reply = "-ERR value is not an integer or out of range\r\n"
			break
		}
		f.records[key] = strconv.Itoa(n + 1)
		reply = ":" + strconv.Itoa(n+1) + "\r\n"
	case name == "MGET":
		reply = "*" + strconv.Itoa(len(args)-1) + "\r\n"
		for _, key := range args[1:] {
			one, _ := f.do([][]byte{[]byte("GET"), key}, resp3)
			reply += string(one)
		}
	case name == "CONFIG" && resp3:
		reply = "%1\r\n" + bulk("port") + bulk("0")
	}
	return []byte(reply), nil
}
