package testutil

import (
	"os"
	"testing"
)

// An ending is a testing.TB that records whether a helper first tries to fail or to skip the test.
type ending struct {
	testing.TB
	how string
}

func (e *ending) Fatalf(string, ...any) { e.end("fail") }
func (e *ending) Skipf(string, ...any)  { e.end("skip") }

func (e *ending) end(how string) {
	if e.how == "" {
		e.how = how
	}
}

func TestNeeds(t *testing.T) {
	for _, c := range []struct{ ci, program, want string }{
		{"", "no-such-program", "skip"},
		{"false", "no-such-program", "skip"},
		{"true", "no-such-program", "fail"},
		{"true", "/no/such/file", "fail"},
		{"true", "skip.go", "fail"}, // a file in the working directory is not an installed program
		{"true", "sh", ""},
		{"true", os.DevNull, ""},
	} {
		t.Setenv("CI", c.ci)
		got := &ending{TB: t}
		if Needs(got, c.program); got.how != c.want {
			t.Errorf("CI=%s, %s: got %q, want %q", c.ci, c.program, got.how, c.want)
		}
	}
}
