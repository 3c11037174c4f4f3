package config_test

import (
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestSettingsInEffect(t *testing.T) {
	set := config.New("tool", "")
	accept := func(string) error { return nil }
	for _, name := range []string{"flag", "variable", "line", "unset"} {
		set.Func(name, "TEXT", "text", "", "a setting", accept)
	}
	set.List("list", "TEXT,…", "texts", "a list", accept)
	set.Func("run", "COMMAND", "a command", "", "a command", accept)
	set.File()
	path := filepath.Join(t.TempDir(), "tool.conf")
	const lines = "flag file\nvariable file\nline file\nlist a\nlist b\nrun curl -u admin:secret\n"
	testutil.OK(t, os.WriteFile(path, []byte(lines), 0o600))
	t.Setenv("TOOL_FLAG", "environment")
	t.Setenv("TOOL_VARIABLE", "environment")
	testutil.OK(t, set.ParseFlags([]string{"-flag", "first", "-flag", "last", "-config", path}, io.Discard))

	want := []config.Setting{
		{Name: "flag", Values: []string{"last"}, Source: "command line"},
		{Name: "variable", Values: []string{"environment"}, Source: "$TOOL_VARIABLE"},
		{Name: "line", Values: []string{"file"}, Source: path + ":3"},
		{Name: "list", Values: []string{"a", "b"}, Source: path + ":5"},
		{Name: "run", Values: []string{"(a command, not shown)"}, Source: path + ":6"},
		{Name: "config", Values: []string{path}, Source: "command line"},
	}
	if got := set.Settings(); !reflect.DeepEqual(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
