package main

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// TestBadFlagsCreateNoDirectory checks that a start that fails because of invalid flags does not create the data
// directory.
func TestBadFlagsCreateNoDirectory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for args, status := range map[string]int{
			"-peer nosuch.invalid:7001":                                   2,
			"-node n/1":                                                   2,
			"-node n1 -cluster n1=h1:1,n1=h2:1":                           2,
			"-node n1 -cluster n1=h1:1,n2=h1:1":                           2,
			"-node n1 -listen IP:127.0.0.1:0 -listen FD:77 -listen FD:77": 2,
		} {
			dir := filepath.Join(t.TempDir(), "data")
			err := run(t.Context(), append(strings.Fields(args), "-listen", "IP:127.0.0.1:0", "-data", dir), io.Discard,
				io.Discard)
			if code := config.Exit(program, err, io.Discard); code != status {
				t.Errorf("%s: exit status %d, %v", args, code, err)
			}
			if _, err := os.Stat(dir); !errors.Is(err, os.ErrNotExist) {
				t.Errorf("%s: the data directory: %v", args, err)
			}
		}
	})
}

// TestOwnNameWithoutAnAddress checks that a node waits for its own host name to resolve and logs one warning meanwhile.
// Stopping the node during the wait must not be an error.
func TestOwnNameWithoutAnAddress(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var log bytes.Buffer
		opts, err := parse([]string{"-listen", "IP:9001", "-insecure-peer", "-node", "n1", "-peer", "n1:7001"},
			io.Discard)
		testutil.OK(t, err)
		left, none := 3, errors.New("no such host")
		lookup := func(_ context.Context, host string) ([]string, error) {
			if left--; left >= 0 || host != "n1" {
				return nil, none
			}
			return []string{"10.0.0.1"}, nil
		}
		err = opts.awaitHost(t.Context(), lookup, slog.New(slog.NewTextHandler(&log, nil)))
		if err != nil || left != -1 || strings.Count(log.String(), "\n") != 1 ||
			!strings.Contains(log.String(), "no such host") {
			t.Errorf("%d left, %v, %s", left, err, &log)
		}
		dir := filepath.Join(t.TempDir(), "data")
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		err = run(ctx, []string{"-listen", "IP:127.0.0.1:0", "-data", dir, "-insecure-peer", "-peer",
			"nosuch.invalid:7001"}, io.Discard, io.Discard)
		if _, missing := os.Stat(dir); err != nil || !errors.Is(missing, os.ErrNotExist) {
			t.Errorf("stopped while it waits: %v; the data directory: %v", err, missing)
		}
	})
}

func TestDirectoryOfOtherFiles(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		testutil.OK(t, os.WriteFile(filepath.Join(dir, "thesis.txt"), nil, 0o600))
		err := run(t.Context(), []string{"-listen", "IP:127.0.0.1:0", "-data", dir}, io.Discard, io.Discard)
		var stderr bytes.Buffer
		if code := config.Exit(program, err, &stderr); code != 3 || !errors.Is(err, raftstore.ErrForeign) {
			t.Errorf("exit status %d, %v", code, err)
		}
		if want := "it has thesis.txt, and no node.json\nSet -data to a dedicated " +
			"directory"; !strings.Contains(stderr.String(), want) {
			t.Errorf("got %s", &stderr)
		}
		if list, err := os.ReadDir(dir); err != nil || len(list) != 1 {
			t.Errorf("left behind: %v, %v", list, err)
		}
	})
}

// TestDirectoryWithItsOwnLog checks that a new data directory may already contain the configuration, log and PID files
// named by the flags.
func TestDirectoryWithItsOwnLog(t *testing.T) {
	dir := t.TempDir()
	settings := filepath.Join(dir, "dc_server.conf")
	testutil.OK(t, os.WriteFile(settings, []byte("listen IP:127.0.0.1:0\n"), 0o600))
	opts, err := parse([]string{"-config", settings, "-data", dir, "-log-file", filepath.Join(dir, "log"), "-pidfile",
		filepath.Join(dir, "pid")}, io.Discard)
	testutil.OK(t, err)
	for _, name := range []string{"log", "pid"} {
		testutil.OK(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	testutil.OK(t, opts.checkDataDir())
}

// TestAdminSocketThatIsRefused checks that a failure to create the default admin socket is reported as a problem with
// the data directory. The socket is in that directory, and the operator configured only the directory.
func TestAdminSocketThatIsRefused(t *testing.T) {
	opts, err := parse([]string{"-listen", "IP:127.0.0.1:0", "-data", "/d/x/"}, io.Discard)
	testutil.OK(t, err)
	s := &service{opts: opts}
	err = s.adminListenError(opts.admin[0], &os.SyscallError{Syscall: "bind", Err: syscall.EACCES})
	if got := err.Error(); got != "data directory: /d/x/: permission denied" {
		t.Errorf("got %s", got)
	}
	var hint *config.HintError
	if !errors.As(err, &hint) || !strings.Contains(hint.Hint, "-data") {
		t.Errorf("got %v", err)
	}
	if err := s.adminListenError(opts.admin[0], syscall.EADDRINUSE); !errors.Is(err, raftstore.ErrInUse) {
		t.Errorf("got %v", err)
	}
}

func TestWarnsOfDirectoryPermissions(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		for mode, warned := range map[os.FileMode]bool{0o777: true, 0o750: true, 0o700: false} {
			testutil.OK(t, os.Chmod(dir, mode))
			var log bytes.Buffer
			opts, err := parse([]string{"-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", dir}, io.Discard)
			testutil.OK(t, err)
			b, err := openDurable(opts, slog.New(slog.NewTextHandler(&log, nil)))
			testutil.OK(t, err)
			if err := b.close(); err != nil {
				t.Error(err)
			}
			if got := strings.Count(log.String(), "it should have mode 700"); got != 1 && warned || got != 0 &&
				!warned {
				t.Errorf("mode %o: warned %d times", mode, got)
			}
		}
	})
}
