package main

import (
	"bytes"
	"context"
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// withSessions starts a real standalone node that holds sessions with the given IDs, and serves it on an admin socket.
func withSessions(t *testing.T, ids ...string) *raftstore.Store {
	t.Helper()
	s, err := raftstore.Open(raftstore.Config{Dir: testutil.ShortDir(t), Name: "n1", DiskReserve: 1 << 20})
	testutil.OK(t, err)
	t.Cleanup(func() { s.Close() })
	for _, id := range ids {
		testutil.OK(t, s.Add(t.Context(), []byte(id), []byte("the data of "+id), time.Hour))
	}
	serve(t, sessionNode{&fakeNode{Sessions: s}, s})
	return s
}

// A sessionNode is a fakeNode whose sessions and status come from a real store.
type sessionNode struct {
	*fakeNode
	store *raftstore.Store
}

func (n sessionNode) Status() raftstore.Status { return n.store.Status() }

// runWithStatus runs dc_admin with args and returns its exit status, stdout and stderr.
func runWithStatus(t *testing.T, args ...string) (code int, out, notes string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code = config.Exit(program, run(t.Context(), args, &stdout, &stderr), &stderr)
	return code, stdout.String(), stderr.String()
}

func TestSessions(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		withSessions(t, "alpha", "alpine", "beta")
		alpha, missing := hex.EncodeToString([]byte("alpha")), hex.EncodeToString([]byte("gamma"))
		for _, test := range []struct {
			args  string
			code  int
			out   string // text that stdout must contain
			notes string
		}{
			{"get " + alpha, 0, "id        616c706861\nexpires   20", ""},
			{"get -raw alpha", 0, "size      17 B", ""},
			{"get -raw alpha -with-data", 0, "data      " + hex.EncodeToString([]byte("the data of alpha")), ""},
			{"get " + missing, 3, "", "dc_admin: there is no such session\n"},
			{"have " + alpha, 0, "", ""},
			{"have " + missing, 3, "", "dc_admin: there is no such session\n"},
			{"list -json -raw -prefix alp", 0, `"id": "616c706861"`, ""},
			{"list -limit 2", 0, "ID", "Showing 2; use -limit for more.\n"},
			{"list -with-data -prefix 62", 0, hex.EncodeToString([]byte("the data of beta")), ""},
			{"remove-session -raw alpha", 0, "Removed the session.\n", ""},
			{"remove-session -raw alpha", 3, "", "dc_admin: there is no such session\n"},
			{"list -json -prefix ff", 0, `"sessions": []`, ""},
		} {
			code, out, notes := runWithStatus(t, strings.Fields(test.args)...)
			if code != test.code || !strings.Contains(out, test.out) || notes != test.notes {
				t.Errorf("%s: exit status %d, printed %q and %q", test.args, code, out, notes)
			}
			showsData := strings.Contains(out, hex.EncodeToString([]byte("the data")))
			if showsData && !strings.Contains(test.args, "-with-data") {
				t.Errorf("%s shows the data", test.args)
			}
		}
	})
}

func TestBackupAndRestore(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := withSessions(t, "alpha", "beta")
		dir := t.TempDir()
		file := filepath.Join(dir, "backup")
		if got := mustRun(t, "backup", file); !strings.HasPrefix(got, "Backed up 2 sessions (42 B) to ") {
			t.Errorf("got %q", got)
		}
		if fi, err := os.Stat(file); err != nil || fi.Mode() != 0o600 {
			t.Errorf("got %v, %v", fi.Mode(), err)
		}
		whole, err := os.ReadFile(file)
		testutil.OK(t, err)
		piped := filepath.Join(dir, "piped")
		testutil.OK(t, os.WriteFile(piped, []byte(mustRun(t, "backup", "-")), 0o600))
		for _, file := range []string{file, piped} {
			got := mustRun(t, "backup", "-verify", file)
			if !strings.HasPrefix(got, "The backup is intact: 2 sessions, 42 B.\n") {
				t.Errorf("of %s got %q", file, got)
			}
		}
		refused := func(file, part string) {
			t.Helper()
			if code, _, notes := runWithStatus(t, "restore", file); code != 1 || !strings.Contains(notes, part) ||
				s.Len() != 2 {
				t.Errorf("exit status %d, %d sessions, printed %q", code, s.Len(), notes)
			}
		}
		refused(file, "the cluster has 2 sessions: a restore would discard them\nUse "+
			"-discard to replace the existing data.")
		cut := filepath.Join(dir, "cut")
		testutil.OK(t, os.WriteFile(cut, whole[:len(whole)-3], 0o600))
		refused(cut, "cut: the backup is damaged: truncated after 2 sessions")
		refused(filepath.Join(dir, "none"), "no such file")

		if code, _, notes := runWithStatus(t, "flush", "sessions"); code != 2 ||
			!strings.Contains(notes, "deletes all 2 TLS") {
			t.Errorf("exit status %d, printed %q", code, notes)
		}

		if got := mustRun(t, "flush", "sessions", "-yes"); got != "Deleted all 2 sessions.\n" || s.Len() != 0 {
			t.Errorf("got %q, %d sessions are left", got, s.Len())
		}
		if _, _, notes := runWithStatus(t, "flush", "sessions", "-yes"); notes != "" {
			t.Errorf("without records, the flush printed %q", notes)
		}
		want := "Restored 2 sessions. Skipped 0 expired entries.\n"
		if got := mustRun(t, "restore", file); got != want || s.Len() != 2 {
			t.Errorf("got %q, %d sessions", got, s.Len())
		}
		if got := mustRun(t, "restore", file, "-discard"); got != want {
			t.Errorf("got %q", got)
		}
	})
}

// TestFlush checks that flushing sessions keeps the records (Redis and memcached keys), and that flushing records keeps
// the sessions.
func TestFlush(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := withSessions(t, "alpha", "beta")
		put := func() {
			_, err := s.Put(t.Context(), []byte("login"), wire.Record{}, wire.Condition{})
			testutil.OK(t, err)
		}
		put()
		file := filepath.Join(t.TempDir(), "backup")
		if got := mustRun(t, "backup", file); !strings.HasPrefix(got, "Backed up 2 sessions and 1 records (47 B) to ") {
			t.Errorf("got %q", got)
		}
		if _, _, notes := runWithStatus(t, "restore", file); !strings.Contains(notes,
			"has 2 sessions and 1 records: a restore") {
			t.Errorf("got %q", notes)
		}
		if code, _, notes := runWithStatus(t, "flush", "records"); code != 2 ||
			!strings.Contains(notes, "deletes all 1 records") {
			t.Errorf("exit status %d, printed %q", code, notes)
		}
		if got := mustRun(t, "flush", "records", "-yes", "-json"); got != "{\n  \"records\": 1\n}\n" || s.Len() != 2 {
			t.Errorf("got %q, %d are left", got, s.Len())
		}
		put()
		if got := mustRun(t, "flush", "sessions", "-yes"); got != "Deleted all 2 sessions.\n" || s.Len() != 1 {
			t.Errorf("got %q, %d are left", got, s.Len())
		}
		_, _, notes := runWithStatus(t, "flush", "sessions", "-yes")
		if !strings.Contains(notes, "can still be resumed") {
			t.Errorf("with records, the flush printed %q", notes)
		}
		want := "Restored 2 sessions and 1 records. Skipped 0 expired entries.\n"
		if got := mustRun(t, "restore", file, "-discard"); got != want {
			t.Errorf("got %q", got)
		}
	})
}

// A truncatingStore is a store whose Backup fails after it has written a set number of bytes.
type truncatingStore struct {
	*raftstore.Store
	after int64
}

func (b truncatingStore) Backup(ctx context.Context, w io.Writer) error {
	r, out := io.Pipe()
	go func() { out.CloseWithError(b.Store.Backup(ctx, out)) }()
	defer r.Close()
	if _, err := io.CopyN(w, r, b.after); err != nil {
		return err
	}
	return io.ErrClosedPipe
}

// TestTruncatedBackup checks that a backup that fails midway keeps the previous backup file and leaves no temporary
// file behind.
func TestTruncatedBackup(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := withSessions(t, "alpha")
		serve(t, &fakeNode{Sessions: truncatingStore{s, 150}})
		dir := t.TempDir()
		file := filepath.Join(dir, "backup")
		testutil.OK(t, os.WriteFile(file, []byte("the one before"), 0o600))
		if code, _, notes := runWithStatus(t, "backup", file); code != 1 ||
			!strings.Contains(notes, "backup incomplete") {
			t.Errorf("exit status %d, printed %q", code, notes)
		}
		if b, err := os.ReadFile(file); err != nil || string(b) != "the one before" {
			t.Errorf("got %q, %v", b, err)
		}
		if list, err := os.ReadDir(dir); err != nil || len(list) != 1 {
			t.Errorf("got %v, %v", list, err)
		}
	})
}

// TestBackupToALink checks that a backup to a symbolic link replaces the link's target and keeps the link, and that a
// backup to a named pipe is refused.
func TestBackupToALink(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		withSessions(t, "alpha")
		dir := t.TempDir()
		file, link, pipe := filepath.Join(dir, "backup"), filepath.Join(dir, "link"), filepath.Join(dir, "pipe")
		testutil.OK(t, os.WriteFile(file, []byte("the one before"), 0o644))
		testutil.OK(t, os.Symlink(file, link))
		testutil.OK(t, syscall.Mkfifo(pipe, 0o600))
		mustRun(t, "backup", link)
		mustRun(t, "backup", "-verify", file)
		if code, _, notes := runWithStatus(t, "backup", pipe); code != 1 ||
			!strings.Contains(notes, "is not a regular file") {
			t.Errorf("exit status %d, printed %q", code, notes)
		}
		for path, want := range map[string]os.FileMode{file: 0, link: os.ModeSymlink, pipe: os.ModeNamedPipe} {
			if fi, err := os.Lstat(path); err != nil || fi.Mode().Type() != want {
				t.Errorf("%s is %v, %v", filepath.Base(path), fi.Mode(), err)
			}
		}
	})
}

func TestSessionUsageErrors(t *testing.T) {
	const notHex = "the session ID must be in hex, two digits per byte; use -raw for literal text"
	checkUsageErrors(t, map[string]string{
		"backup":                               `"backup" takes one file or directory, or - for standard output`,
		"restore":                              `"restore" takes one file, or - for standard input`,
		"get":                                  `"get" takes the ID of one session`,
		"have a b":                             `"have" takes the ID of one session`,
		"get alpha":                            notHex,
		"list -prefix 6":                       notHex,
		"list -limit 0":                        `-limit takes a whole number from 1 to 10000, not "0"`,
		"remove n1 -raw":                       "-raw applies only to list, get, have, remove-session and watch",
		"restore f -yes":                       "-yes applies only to leave, flush, recover, access and limit",
		"flush n1 -yes":                        `"flush" takes one argument: sessions or records`,
		"flush -yes":                           `"flush" takes one argument: sessions or records`,
		"have -raw " + strings.Repeat("x", 65): "a session ID must have 1 to 64 bytes, not 65",
	})
}

func TestSessionCommandsPointToRecords(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		s := withSessions(t, "alpha", "beta")
		check := func(args string, wantCode int, wantPointer bool) {
			t.Helper()
			code, _, notes := runWithStatus(t, strings.Fields(args)...)
			if code != wantCode || strings.Contains(notes, `use "dc_admin records"`) != wantPointer {
				t.Errorf("%s: exit status %d, printed %q", args, code, notes)
			}
		}
		check("list -raw -prefix login", 0, false)
		_, err := s.Put(t.Context(), []byte("login"), wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
		check("list -raw -prefix login", 0, true)
		check("list -raw -prefix login -json", 0, false)
		check("remove-session -raw login", exitNotFound, true)
		check("list", 0, false)
		check("remove-session -raw alpha", 0, false)
	})
}
