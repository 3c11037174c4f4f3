package offline_test

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
)

func TestCheckDir(t *testing.T) {
	for name, test := range map[string]struct {
		files []string
		want  string // a substring of the error, or empty if the directory is accepted
	}{
		"empty":         {nil, ""},
		"a user's home": {[]string{".profile", ".cache"}, ""},
		"a file system": {[]string{"lost+found"}, ""},
		"stopped early": {[]string{"lock"}, ""},
		"killed early":  {[]string{"lock", "node.json.new"}, ""},
		"alike":         {[]string{"walnuts"}, "it has walnuts, and no node.json"},
		"a node's":      {[]string{"node.json", "notes", "raft.db"}, ""},
		// CheckDir accepts an incomplete data directory, and leaves the diagnosis to Open.
		"a node's, in part": {[]string{"state.db"}, ""},

		"documents":  {[]string{"a.md", "b.md"}, "is not a node's directory: it has a.md, b.md, and no node.json"},
		"many":       {[]string{"a", "b", "c", "d", "e"}, "it has a, b, c, …, and no node.json"},
		"among ours": {[]string{"lock", "x"}, "it has x, and no node.json"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			for _, file := range test.files {
				testutil.OK(t, os.WriteFile(filepath.Join(dir, file), nil, 0o600))
			}
			wantDirError(t, offline.CheckDir(dir), test.want)
		})
	}
	wantDirError(t, offline.CheckDir(filepath.Join(t.TempDir(), "none")), "")
}

func wantDirError(t *testing.T, err error, want string) {
	t.Helper()
	switch {
	case want == "" && err != nil:
		t.Errorf("refused: %v", err)
	case want != "" && (!errors.Is(err, raftstore.ErrForeign) || !strings.Contains(err.Error(), want)):
		t.Errorf("got %v, want %s", err, want)
	}
}

// TestCheckDirKnowsTheCallersFiles checks that CheckDir accepts a new data directory that already contains a socket or
// the program's own log file. The caller must identify the log file to CheckDir.
func TestCheckDirKnowsTheCallersFiles(t *testing.T) {
	dir := t.TempDir()
	l, err := net.Listen("unix", filepath.Join(dir, "clients.sock"))
	testutil.OK(t, err)
	defer l.Close()
	log, err := os.Create(filepath.Join(dir, "log"))
	testutil.OK(t, err)
	defer log.Close()
	info, err := log.Stat()
	testutil.OK(t, err)
	wantDirError(t, offline.CheckDir(dir), "it has log, and no node.json")
	wantDirError(t, offline.CheckDir(dir, info), "")
}
