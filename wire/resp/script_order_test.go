package resp_test

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/resp/internal/script"
)

// TestScriptCommandsKeepTheirPlace checks that SCRIPT FLUSH, LOAD and EXISTS in a transaction see the commands before
// them, and affect only the commands after them.
func TestScriptCommandsKeepTheirPlace(t *testing.T) {
	const text = "return redis.call('INCR', KEYS[1])"
	sum := script.Sum([]byte(text))
	commands := map[string]string{
		"load": command("SCRIPT", "LOAD", text), "flush": command("SCRIPT", "FLUSH"),
		"exists": command("SCRIPT", "EXISTS", sum), "multi": command("MULTI"), "exec": command("EXEC"),
		"eval": command("EVAL", text, "1", "n"), "evalsha": command("EVALSHA", sum, "1", "n"),
		"invalid": command("EVAL", "(", "0"), "too-few-keys": command("EVAL", text, "1"),
	}
	for _, c := range []struct{ pipeline, want string }{
		{"load multi evalsha flush evalsha exec", "SUM :1 -NOSCRIPT"},
		{"load evalsha evalsha multi flush exec", "SUM :1 :2"},
		{"multi evalsha load evalsha exec", "-NOSCRIPT SUM :1"},
		{"multi eval flush exec exists evalsha", ":1 :0 -NOSCRIPT"},
		{"multi eval exists evalsha exec", ":1 :1 :2"},
		{"multi flush eval evalsha invalid exec evalsha", ":1 :2 -ERR :3"},
		{"multi too-few-keys exists exec", "-ERR :0"},
	} {
		testutil.RunBubble(t, c.pipeline, func(t *testing.T) {
			client, input := serveInBubble(t, fronttest.NewRemote(t))(), ""
			for name := range strings.FieldsSeq(c.pipeline) {
				input += commands[name]
			}
			client.Send(input + "QUIT\r\n")
			var got []string
			for line := range strings.Lines(strings.ReplaceAll(client.Rest(), sum, "SUM")) {
				if !strings.ContainsAny(line[:1], "+*$") {
					got = append(got, strings.Fields(line)[0])
				}
			}
			if got := strings.Join(got, " "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
