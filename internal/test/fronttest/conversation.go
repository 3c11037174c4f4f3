package fronttest

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

var record = flag.Bool("record", false,
	"record the reference server's responses in testdata, and ours where a difference is documented")

// A Conversation is a sequence of requests with the expected responses. In a testdata file it is one paragraph,
// whose lines have this order:
//
//	# name
//	> a request, one per line
//	< the response of the reference server (Redis or memcached)
//	! why our response differs, quoted from our documentation
//	= our response, if it differs
//
// Each protocol defines how lines are converted to bytes; see [Unquote] and [Quote].
type Conversation struct {
	Name         string
	Send         []string
	theirs, ours string
	reason       string
}

// A Partner replays a test conversation against one server: it sends the requests of c, and returns the responses as
// newline-terminated lines.
type Partner func(t *testing.T, c *Conversation) string

// Recorded runs a test that compares responses with recorded ones; see [Compare]. It uses the fake clock of a
// [testutil.Bubble], so that TTLs in responses are reproducible. With the test flag -record it uses the real clock,
// because the test then talks to a real Redis or memcached server.
func Recorded(t *testing.T, test func(*testing.T)) {
	if *record {
		test(t)
		return
	}
	testutil.Bubble(t, func(t *testing.T) {
		time.Sleep(time.Until(recordedAt))
		test(t)
	})
}

// recordedAt is roughly when the expected responses in testdata were recorded from real Redis and memcached servers.
// Tests set their fake clock to this time, so that absolute expiry times in the requests mean the same as they did
// then.
var recordedAt = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// Recording reports whether the flag -record is set. Only then does [Compare] need a real Redis or memcached server.
func Recording() bool { return *record }

// Compare checks that distcache responds like real Redis or memcached. The file holds test conversations: requests,
// with the responses recorded from the real server. Compare replays them against each distcache server in the last
// argument. Each intended difference must be explained in docs, the text of the documentation.
//
// With the test flag -record, Compare first records new responses from the real server, which is the parameter "theirs"
// and may be nil.
func Compare(t *testing.T, file, docs string, theirs Partner, ours ...Partner) {
	t.Helper()
	docs = strings.Join(strings.Fields(docs), " ") // ignore line breaks
	all := Read(t, file)
	for i := range all {
		c := &all[i]
		if testutil.Raced() && veryLong.MatchString(strings.Join(c.Send, "")) {
			continue // Conversations with large values are slow with the race detector.
		}
		if *record && theirs != nil {
			c.theirs = theirs(t, c)
		}
		if *record && c.reason != "" {
			c.ours = ours[0](t, c)
		}
		want := c.theirs
		if c.reason != "" {
			want = c.ours
			if !strings.Contains(docs, c.reason) {
				t.Errorf("the documentation does not mention the difference %q", c.reason)
			}
			if c.ours == c.theirs {
				t.Errorf("%s: a difference is documented, but the responses are equal", c.Name)
			}
		}
		for i, our := range ours {
			if got := our(t, c); got != want {
				t.Errorf("%s (partner %d)\n%s\ngot\n%s\nwant\n%s", c.Name, i, strings.Join(c.Send, "\n"), got, want)
			}
		}
	}
	if *record {
		write(t, file, all)
	}
}

// Read parses the conversations in file. It ends the test if the file is malformed, so -record never rewrites such a
// file.
func Read(t testing.TB, file string) []Conversation {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	all, err := parseConversations(string(text))
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return all
}

// parseConversations parses the text of a testdata file.
func parseConversations(text string) (all []Conversation, err error) {
	var c *Conversation // c is the current conversation. It is nil after a blank line.
	for i, line := range strings.Split(text, "\n") {
		if line == "" {
			c = nil
			continue
		}
		if c == nil {
			all = append(all, Conversation{})
			c = &all[len(all)-1]
		}
		if err := c.addLine(line); err != nil {
			return nil, fmt.Errorf("line %d: %w", i+1, err)
		}
	}
	return all, nil
}

// addLine adds a line of a testdata file to c. It refuses a line that would overwrite an earlier line, or that belongs
// to another conversation.
func (c *Conversation) addLine(line string) error {
	kind, rest, _ := strings.Cut(line, " ")
	switch {
	case kind == "#" && c.Name != "":
		return fmt.Errorf("the conversation %q has a second heading; put a blank line before it", c.Name)
	case kind == "#":
		c.Name = rest
	case c.Name == "":
		return errors.New(`a conversation must begin with a heading of the form "# NAME"`)
	case kind == ">" && c.theirs+c.reason != "":
		return fmt.Errorf("the conversation %q has a request after its responses or its reason; move the request up, "+
			"or begin a new conversation", c.Name)
	case kind == ">":
		c.Send = append(c.Send, rest)
	case kind == "<":
		c.theirs += rest + "\n"
	case kind == "!" && c.reason != "":
		return fmt.Errorf("the conversation %q has a second reason; split the conversation", c.Name)
	case kind == "!":
		c.reason = rest
	case kind == "=":
		c.ours += rest + "\n"
	default:
		return fmt.Errorf("malformed line %q", line)
	}
	return nil
}

func write(t *testing.T, file string, all []Conversation) {
	var b strings.Builder
	for i, c := range all {
		if i > 0 {
			b.WriteString("\n")
		}
		fmt.Fprintf(&b, "# %s\n", c.Name)
		prefixed := func(prefix, lines string) {
			for line := range strings.Lines(lines) {
				b.WriteString(strings.TrimSuffix(prefix+" "+strings.TrimSuffix(line, "\n"), " ") + "\n")
			}
		}
		prefixed(">", strings.Join(c.Send, "\n")+"\n")
		prefixed("<", c.theirs)
		if c.reason != "" {
			fmt.Fprintf(&b, "! %s\n", c.reason)
			prefixed("=", c.ours)
		}
	}
	if err := os.WriteFile(file, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

var (
	repeated = regexp.MustCompile(`\{(.)\*(\d+)\}`)
	veryLong = regexp.MustCompile(`\{.\*\d{6,}\}`)
)

// Unquote converts text from a conversation file to bytes. It interprets the escapes of a Go string literal, and
// expands {x*9} to nine copies of x.
func Unquote(s string) string {
	s, err := strconv.Unquote(`"` + strings.ReplaceAll(s, `"`, `\"`) + `"`)
	if err != nil {
		panic(err)
	}
	return repeated.ReplaceAllStringFunc(s, func(s string) string {
		m := repeated.FindStringSubmatch(s)
		n, _ := strconv.Atoi(m[2])
		return strings.Repeat(m[1], n)
	})
}

// Quote escapes s like a Go string literal, without the quotation marks. It abbreviates a string of more than 500
// bytes.
func Quote(s string) string {
	if len(s) > 500 {
		s = fmt.Sprintf("%s... (%d bytes)", s[:50], len(s))
	}
	q := strconv.Quote(s)
	q = strings.ReplaceAll(q[1:len(q)-1], `\"`, `"`)
	if strings.HasSuffix(q, " ") {
		q = q[:len(q)-1] + `\x20`
	}
	return q
}
