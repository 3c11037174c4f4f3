package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// openTestNode starts a standalone node that holds one session. It returns the data directory and the open store.
func openTestNode(t *testing.T) (string, *raftstore.Store) {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "data")
	s, err := raftstore.Open(raftstore.Config{Dir: dir, Name: "n1", DiskReserve: 1 << 20})
	testutil.OK(t, err)
	t.Cleanup(func() { s.Close() })
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	testutil.OK(t, s.Add(ctx, []byte("id"), []byte("data"), time.Hour))
	return dir, s
}

func TestConvertLog(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		dir, s := openTestNode(t)
		got := errorOutput(t, run(t.Context(), []string{"convert-log", "-data", dir, "-to", "wal"}, nil, io.Discard))
		want := "dc_admin: data directory is in use by another process: " + dir +
			"\nStop its dc_server first.\n"
		if got != want {
			t.Errorf("while it runs: %s", got)
		}
		s.Close()
		// A running node appends Raft log entries by itself, so its latest index and term are stable only after Close.
		last, term := s.Status().LastIndex, s.Status().Term

		for _, step := range []struct{ to, file, want string }{
			{"wal", "wal", "The log in DIR was of kind bolt and is now of kind wal.\nCopied and compared: LAST " +
				"entries, 1 to LAST, "},
			{"wal", "wal", "The log in DIR is of kind wal already.\n"},
			{"bolt", "raft.db", "The log in DIR was of kind wal and is now of kind bolt.\nCopied and compared: LAST " +
				"entries, 1 to LAST, "},
		} {
			got := mustRun(t, "-data", dir, "convert-log", "-to", step.to)
			want := strings.NewReplacer("DIR", dir, "LAST", fmt.Sprint(last)).Replace(step.want)
			if !strings.HasPrefix(got, want) {
				t.Errorf("to %s: got\n%s", step.to, got)
			}
			if end := fmt.Sprintf("; votes of term %d.\nStart dc_server with -raft-log %s.\n", term,
				step.to); strings.Contains(want, "Copied") && !strings.HasSuffix(got, end) {
				t.Errorf("to %s: got\n%s", step.to, got)
			}
			if _, err := os.Stat(filepath.Join(dir, step.file)); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestConvertLogEmptyDirectory(t *testing.T) {
	dir := t.TempDir()
	got := errorOutput(t, run(t.Context(), []string{"convert-log", "-data", dir, "-to", "wal"}, nil, io.Discard))
	if want := "dc_admin: unusable data directory: " + dir +
		" is not a node's directory: it has no node.json\n"; got != want {
		t.Errorf("got %s", got)
	}
}

func TestConvertLogMissingDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "none")
	got := errorOutput(t, run(t.Context(), []string{"convert-log", "-data", dir, "-to", "wal"}, nil, io.Discard))
	if want := "dc_admin: there is no directory " + dir + "\nSet -data to the node's data directory, as given to " +
		"dc_server.\n"; got != want {
		t.Errorf("got %s", got)
	}
}

func TestConvertLogJSON(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		dir, s := openTestNode(t)
		s.Close()
		for _, want := range []string{`"from": "bolt",` + "\n  " + `"to": "wal",`,
			`"from": "wal",` + "\n  " + `"to": "wal",` + "\n  " + `"entries": 0,`} {
			got := mustRun(t, "-data", dir, "convert-log", "-to", "wal", "-json")
			if !strings.Contains(got, `"ok": true`) || !strings.Contains(got, want) {
				t.Errorf("got %s", got)
			}
		}
	})
}

func TestConvertLogCanceled(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		dir, s := openTestNode(t)
		s.Close()
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		got := errorOutput(t, run(ctx, []string{"convert-log", "-data", dir, "-to", "wal"}, nil, io.Discard))
		if want := "dc_admin: interrupted\nNothing is lost: the log is still of kind bolt.\n"; got != want {
			t.Errorf("got %s", got)
		}
	})
}

func TestConvertLogUsageErrors(t *testing.T) {
	checkUsageErrors(t, map[string]string{
		"convert-log":             `"convert-log" needs the kind of Raft log to convert to: give -to bolt or -to wal`,
		"convert-log wal":         `"convert-log" takes no arguments, but was given "wal"`,
		"convert-log -to boltdb":  `-to takes bolt or wal, not "boltdb"`,
		"convert-log -to wal all": `"convert-log" takes no arguments, but was given "all"`,
	})
}
