package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestRaftLogKindMismatch checks that a node refuses to start if its Raft log is not of the kind given by -raft-log,
// and that the error says how to fix this.
func TestRaftLogKindMismatch(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "data")
		args := []string{"-listen", "IP:127.0.0.1:0", "-data", dir}
		start(t, append(args, "-raft-log", "wal")...).Stop()
		if fi, err := os.Stat(filepath.Join(dir, "wal")); err != nil || fi.Mode().Perm() != 0o700 {
			t.Errorf("%v, %v", fi, err)
		}
		err := run(t.Context(), args, io.Discard, io.Discard)
		if err == nil {
			t.Fatal("the server started with the wrong kind of Raft log")
		}
		var said strings.Builder
		if code := config.Exit(program, err, &said); code != 3 {
			t.Errorf("exit status %d", code)
		}
		want := "dc_server: unusable data directory: the raft log in " + dir + " is of kind wal, not bolt: start " +
			"with -raft-log wal, or convert the log with dc_admin convert-log -data " + dir + " -to bolt\n"
		if said.String() != want {
			t.Errorf("got  %s\nwant %s", &said, want)
		}
	})
}
