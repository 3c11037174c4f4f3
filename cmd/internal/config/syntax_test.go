package config

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/textfiletest"
)

// A spelling lists equivalent ways to write the value of the named setting.
type spelling struct {
	name   string
	values []string
}

var spellings = []spelling{
	{"wait", []string{"1m30s", "1m30S", "1 m 30 s", `"1m30s"`}},
	{"least", []string{"20"}},
	{"count", []string{"7"}},
	{"dir", []string{"/srv/big disk"}},
	{"quiet", []string{"", "yes", "True", "ON"}},
	{"mode", []string{"quick", "Quick", "QUICK"}},
	{"peer-at", []string{":7001"}},
	{"join", []string{"a:1,b:2", "a:1, b:2", "a:1 b:2", "a:1,\u00a0b:2", `"a:1","b:2"`, `"a:1", 'b:2',`, `"a:1, b:2"`}},
}

// TestSettingsFileSyntaxVariants checks that random variations of a configuration file, in case, quotes, separators,
// comments and encoding, all produce the same settings.
func TestSettingsFileSyntaxVariants(t *testing.T) {
	want := settings{Wait: 90 * time.Second, Least: 20 * time.Millisecond, Count: 7, Dir: "/srv/big disk", Quiet: true,
		Mode: "quick", Peer: ":7001", Join: []string{"a:1", "b:2"}}
	rng := rand.New(rand.NewPCG(3, 4))
	pick := func(list ...string) string { return list[rng.IntN(len(list))] }
	path := filepath.Join(t.TempDir(), "settings")
	for range testutil.Times(200, 1000) {
		var lines []string
		for _, i := range rng.Perm(len(spellings)) {
			s := spellings[i]
			name := pick(s.name, s.name, strings.ToUpper(s.name), strings.ReplaceAll(s.name, "-", "_"), "-"+s.name,
				"--"+s.name, "–"+s.name)
			val := pick(s.values...)
			if val != "" && !strings.ContainsAny(val, `"'`) {
				val = pick(val, val, `"`+val+`"`, `'`+val+`'`, "“"+val+"”", "„"+val+"“")
			}
			line := pick("", "", "  ", "\t") + name
			if val != "" {
				line += pick(" ", "\t", "=", " = ", ": ", "   ", "\u00a0") + val
			}
			line += pick("", "", " # it's a \"comment\"", "\t; another, with = and :", " #")
			lines = append(lines, line)
			if rng.IntN(3) == 0 {
				lines = append(lines, pick("", "# a comment", "; another", "   "))
			}
		}
		file := textfiletest.Dress(rng, lines)
		testutil.OK(t, os.WriteFile(path, file, 0o600))
		got, set := newSettings()
		if _, err := set.Parse([]string{"-config", path}, io.Discard); err != nil || !reflect.DeepEqual(*got, want) {
			t.Fatalf("%s\n%q\ngot  %+v, %v\nwant %+v", strings.Join(lines, "\n"), file, *got, err, want)
		}
	}
}

// TestAmbiguousPath checks that a path with quotes or a comment is rejected if a directory with that literal name
// exists. Version 0.1.0 used the literal name, so that directory may hold all the data.
func TestAmbiguousPath(t *testing.T) {
	dir := t.TempDir()
	plain, odd := filepath.Join(dir, "store"), filepath.Join(dir, "store   # the big disk")
	for _, test := range []struct{ there, raw, want string }{
		{"", odd, plain},
		{"", `"` + plain + `"`, plain},
		{plain, odd, plain},
		{odd, odd, "!is ambiguous, because a file or directory exists with the literal name " + fmt.Sprintf("%q", odd)},
		{odd, `"` + odd + `"`, odd},
		{odd, plain, plain},
		{plain + ";", plain + ";", plain + ";"},
		{"", plain + ";", "!ends in ';'"},
		{plain + "–1", plain + "–1", plain + "–1"},
		{"", plain + "–1", "!has a word processor's dash"},
	} {
		if test.there != "" {
			testutil.OK(t, os.Mkdir(test.there, 0o700))
		}
		for _, source := range []string{"file", "environment"} {
			got, set := newSettings()
			var args []string
			if source == "file" {
				args = []string{"-config", writeFile(t, "\ndir "+test.raw+"\n")}
			} else {
				t.Setenv("DC_TOOL_DIR", test.raw)
			}
			_, err := set.Parse(args, io.Discard)
			if problem, bad := strings.CutPrefix(test.want, "!"); bad {
				if err == nil || !strings.Contains(err.Error(), problem) {
					t.Errorf("%s: %+v: %q, %v", source, test, got.Dir, err)
				}
			} else if err != nil || got.Dir != test.want {
				t.Errorf("%s: %+v: %q, %v", source, test, got.Dir, err)
			}
			os.Unsetenv("DC_TOOL_DIR")
		}
		if test.there != "" {
			testutil.OK(t, os.Remove(test.there))
		}
	}
}

// TestPastedArguments checks arguments pasted from a word processor or a Windows script: typographic dashes are
// accepted before flag names, but curly quotes and carriage returns in values are rejected.
func TestPastedArguments(t *testing.T) {
	got, set := newSettings()
	_, err := set.Parse([]string{"–count=3", "—dir", "/srv/x", "a–b"}, io.Discard)
	if err != nil || got.Count != 3 || got.Dir != "/srv/x" {
		t.Errorf("%+v, %v", got, err)
	}
	for _, dir := range []string{"/srv/x\r", "“/srv/x”"} {
		_, set := newSettings()
		if _, err := set.Parse([]string{"-dir", dir}, io.Discard); err == nil ||
			!strings.HasPrefix(err.Error(), "-dir has a value that ") {
			t.Errorf("%q: %v", dir, err)
		}
	}
}

func TestDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"10S": 10 * time.Second, "10 s": 10 * time.Second, "500MS": 500 * time.Millisecond, "1h 30m": 90 * time.Minute,
		"5M": 0, "1H30M": 0, "10": 0, "1 0s": 0,
	} {
		if got, err := ParseDuration(text); got != want || (err == nil) != (want > 0) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

// TestCommandsInAFile checks that ";" and "#" in a COMMAND value are kept for the shell to interpret, and that a
// repeatable flag takes one value per line.
func TestCommandsInAFile(t *testing.T) {
	var got []string
	set := New("dc_tool", "")
	set.Func("run", "COMMAND", "a command", "", "do it", func(text string) error {
		got = append(got, text)
		return nil
	})
	set.MarkRepeatable("run")
	set.File()
	path := writeFile(t, "run reload a; reload b # c\nrun \"reload c\"\n")
	_, err := set.Parse([]string{"-config", path}, io.Discard)
	if want := []string{"reload a; reload b # c", "reload c"}; err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
}
