package main

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

// openOutput opens the file at path for writing, as a shell does for a redirection.
func openOutput(t *testing.T, path string, flags int) *os.File {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flags, 0o600)
	testutil.OK(t, err)
	t.Cleanup(func() { f.Close() })
	return f
}

// openPipe returns the writing end of a pipe, and a function that closes the pipe and returns its contents.
func openPipe(t *testing.T) (w *os.File, drain func() []byte) {
	t.Helper()
	r, w, err := os.Pipe()
	testutil.OK(t, err)
	return w, func() []byte {
		defer r.Close()
		w.Close()
		b, err := io.ReadAll(r)
		testutil.OK(t, err)
		return b
	}
}

func TestRedirectedBackupIsIntact(t *testing.T) {
	runCase := func(name string, test func(*testing.T)) {
		runBackupBubble(t, name, func(t *testing.T) {
			withSessions(t, "alpha")
			t.Setenv("DC_ADMIN_MISSPELLED", "1") // This variable and -json each cause a warning before the backup.
			test(t)
		})
	}
	args := []string{"backup", "-", "-json"}

	runCase("one file", func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "backup")
		testutil.OK(t, run(t.Context(), args, openOutput(t, path, 0), openOutput(t, path, 0)))
		mustRun(t, "restore", "-discard", path)
	})
	runCase("pipes that are merged later", func(t *testing.T) {
		stdout, drainStdout := openPipe(t)
		stderr, drainStderr := openPipe(t)
		testutil.OK(t, run(t.Context(), args, stdout, stderr))
		merged := append(drainStdout(), drainStderr()...)
		_, err := offline.ReadBackup(bytes.NewReader(merged), nil)
		testutil.OK(t, err)
	})
	runCase("sockets, which sshd may use instead of pipes", func(t *testing.T) {
		ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
		testutil.OK(t, err)
		stdout := os.NewFile(uintptr(ends[0]), "stdout")
		defer stdout.Close()
		defer syscall.Close(ends[1])
		stderr, drain := openPipe(t)
		testutil.OK(t, run(t.Context(), args, stdout, stderr))
		if notices := drain(); len(notices) > 0 {
			t.Errorf("got the notices %q", notices)
		}
	})
	runCase("standard output by name", func(t *testing.T) {
		testutil.NeedsLinux(t, "the links in /dev/fd")
		out := openOutput(t, filepath.Join(t.TempDir(), "backup"), 0)
		testutil.OK(t, run(t.Context(), []string{"backup", fmt.Sprint("/dev/fd/", out.Fd())}, out, out))
		mustRun(t, "restore", "-discard", out.Name())
	})
	runCase("separate notices", func(t *testing.T) {
		out := openOutput(t, filepath.Join(t.TempDir(), "backup"), 0)
		stderr, drain := openPipe(t)
		testutil.OK(t, run(t.Context(), args, out, stderr))
		if notices := string(drain()); !strings.HasSuffix(notices, "does not use it\n1 sessions\n") {
			t.Errorf("got the notices %q", notices)
		}
	})
}

func TestBackupIntoUsedFileFails(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		withSessions(t, "alpha")
		for name, flags := range map[string]int{"appended": os.O_APPEND, "overwritten in part": 0} {
			path := filepath.Join(t.TempDir(), "backup")
			testutil.OK(t, os.WriteFile(path, bytes.Repeat([]byte("nohup: ignoring input\n"), 100), 0o600))
			err := run(t.Context(), []string{"backup", "-"}, openOutput(t, path, flags), io.Discard)
			if !strings.Contains(fmt.Sprint(err), "bytes of other data") {
				t.Errorf("%s: got %v", name, err)
			}
			_, _, notes := runWithStatus(t, "backup", "-verify", path)
			if !strings.Contains(notes, "an intact backup") {
				t.Errorf("%s: -verify printed %q", name, notes)
			}
		}
	})
}

func TestSalvageNeedsSeparateStandardError(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		withSessions(t, "alpha")
		out, drain := openPipe(t)
		defer drain()
		err := run(t.Context(), []string{"backup", "-salvage", "-"}, out, out)
		if !strings.Contains(fmt.Sprint(err), "redirect standard error") {
			t.Errorf("got %v", err)
		}
	})
}
