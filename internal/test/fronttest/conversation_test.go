package fronttest

import (
	"reflect"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

const differentConversation = "# first\n> PING\n< +PONG\n! a reason\n= +PANG\n"

func TestParseConversations(t *testing.T) {
	got, err := parseConversations(differentConversation + "\n\n# new\n> GET a\n> GET b\n")
	testutil.OK(t, err)
	want := []Conversation{
		{Name: "first", Send: []string{"PING"}, theirs: "+PONG\n", reason: "a reason", ours: "+PANG\n"},
		{Name: "new", Send: []string{"GET a", "GET b"}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// TestMalformedConversations checks the mistakes after which -record could store our own responses to new requests as
// the expected responses, or drop a line.
func TestMalformedConversations(t *testing.T) {
	for appended, want := range map[string]string{
		"# new\n> GET a\n":   `line 6: the conversation "first" has a second heading`,
		"> GET a\n":          `line 6: the conversation "first" has a request after its responses`,
		"! another reason\n": `line 6: the conversation "first" has a second reason`,
		"\n> GET a\n":        "line 7: a conversation must begin with a heading",
		"GET a\n":            "line 6: malformed line",
	} {
		_, err := parseConversations(differentConversation + appended)
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: got the error %v, want %s", appended, err, want)
		}
	}
}
