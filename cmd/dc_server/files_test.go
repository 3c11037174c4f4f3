package main

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestBadFiles checks that a node refuses to start if its files are corrupt or belong to another node, and that the
// error names the problem.
func TestBadFiles(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx := testContext(t)
	s := startSingle(t, ctx, "n1")
	addMany(t, ctx, s, 50, bytes.Repeat([]byte("secret"), 100))
	testutil.OK(t, s.Stop())
	whole := s.Dir + ".whole"
	testutil.OK(t, os.Rename(s.Dir, whole))
	file := func(name string, change func([]byte) []byte) func(string) error {
		return func(dir string) error {
			path := filepath.Join(dir, name)
			b, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			return os.WriteFile(path, change(b), 0o600)
		}
	}
	cut := func(n int) func([]byte) []byte { return func(b []byte) []byte { return b[:n] } }
	zero := func(b []byte) []byte { return make([]byte, len(b)) }
	text := func([]byte) []byte { return []byte("hello") }
	changed := func(b []byte) []byte { return bytes.ReplaceAll(b, []byte("secretsecret"), []byte("secretsecreT")) }
	swap := func(to, from string) func(string) error {
		return func(dir string) error {
			b, err := os.ReadFile(filepath.Join(dir, from))
			if err != nil {
				return err
			}
			return os.WriteFile(filepath.Join(dir, to), b, 0o600)
		}
	}
	for name, x := range map[string]struct {
		damage func(dir string) error
		says   string
		// foreign is true if the node must reject the data directory with exit status 3. Otherwise the node must exit
		// with status 1.
		foreign bool
	}{
		"state cut short":       {file("state.db", cut(5000)), "state.db: file is damaged", false},
		"state of one byte":     {file("state.db", cut(1)), "state.db: file is damaged", false},
		"state zeroed":          {file("state.db", zero), "state.db: file is damaged", false},
		"state of another kind": {swap("state.db", "raft.db"), "not a distcache state file", false},
		"log cut short":         {file("raft.db", cut(5000)), "raft.db: file is damaged", false},
		"log zeroed":            {file("raft.db", zero), "raft.db: file is damaged", false},
		"sessions changed":      {file("state.db", changed), "a stored item is corrupt", false},
		"unapplied log entries changed": {func(dir string) error {
			return errors.Join(os.Remove(filepath.Join(dir, "state.db")), file("raft.db", changed)(dir))
		}, "is corrupt", false},
		"log emptied": {file("raft.db", cut(0)), "its votes are lost", true},
		"log missing": {func(dir string) error { return os.Remove(filepath.Join(dir, "raft.db")) },
			"its votes are lost", true},
		"identity cut short": {file("node.json", cut(30)), "node.json is not readable", true},
		"identity emptied":   {file("node.json", cut(0)), "node.json is not readable", true},
		"identity of text":   {file("node.json", text), "node.json is not readable", true},
		"identity missing": {func(dir string) error { return os.Remove(filepath.Join(dir, "node.json")) },
			"no node.json", true},
		"identity in no phase": {file("node.json", func(b []byte) []byte {
			return bytes.Replace(b, []byte(`"member"`), []byte(`"guest"`), 1)
		}), "node.json is not readable", true},
		"another node's": {file("node.json", func(b []byte) []byte {
			return bytes.Replace(b, []byte(`"n1"`), []byte(`"n2"`), 1)
		}), "belongs to node n2", true},
		"snapshots is a file": {func(dir string) error {
			return errors.Join(os.RemoveAll(filepath.Join(dir, "snapshots")),
				os.WriteFile(filepath.Join(dir, "snapshots"), nil, 0o600))
		}, "snapshots", false},
	} {
		if err := errors.Join(os.RemoveAll(s.Dir), os.CopyFS(s.Dir, os.DirFS(whole)), x.damage(s.Dir)); err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		testutil.OK(t, s.Start())
		status := 1
		if x.foreign {
			status = 3
		}
		wantExit(t, ctx, s, status, x.says)
		if strings.Contains(s.Log(), "secretsecret") {
			t.Errorf("%s: session data in the log", name)
		}
	}
}
