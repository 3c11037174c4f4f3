package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/daemon"
	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/test/realclock"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A process is a dc_server that runs inside the test process.
type process struct {
	*testutil.Daemon
	t               *testing.T
	clients, admins []string // clients and admins are the addresses of the client and admin listeners.
}

// start runs dc_server inside the test process, and returns once it has logged that it has started.
func start(t *testing.T, args ...string) *process {
	t.Helper()
	return startFunc(t, func(ctx context.Context, stdout, stderr io.Writer) error {
		return run(ctx, append(args, "-log-format", "json"), stdout, stderr)
	})
}

func startFunc(t *testing.T, run func(ctx context.Context, stdout, stderr io.Writer) error) *process {
	t.Helper()
	d := testutil.Start(t, run)
	return &process{d, t, d.Logged["listening for clients"], d.Logged["listening for dc_admin"]}
}

// dial connects to the server's first client address. The connection is closed when the test ends.
func (p *process) dial() net.Conn {
	p.t.Helper()
	network := "tcp"
	if strings.Contains(p.clients[0], "/") {
		network = "unix"
	}
	return testutil.Dial(p.t, network, p.clients[0])
}

func wantResponse(t *testing.T, c net.Conn, op wire.Op, payload []byte, want string) {
	t.Helper()
	if got, err := testutil.Exchange(c, op, payload); err != nil || string(got) != want {
		t.Errorf("got response %q, %v; want %q", got, err, want)
	}
}

func TestMemoryServer(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		p := start(t, "-memory", "-listen", "IP:127.0.0.1:0", "-listen", "UNIX:"+filepath.Join(t.TempDir(), "sock"),
			"-progress", "2")
		if len(p.clients) != 2 || len(p.admins) != 0 {
			t.Fatalf("listens on %q and %q", p.clients, p.admins)
		}
		c := p.dial()
		wantResponse(t, c, wire.OpAdd, wire.AppendAdd(nil, []byte("id"), []byte("data"), wire.MaxTimeout), "\x00")
		wantResponse(t, c, wire.OpGet, []byte("id"), "data")
		testutil.Eventually(t, "a line of progress", func() bool {
			return strings.Contains(p.Out.String(), "sessions 1")
		})
		testutil.OK(t, p.Stop())
		if _, err := system.Current().Dial(t.Context(), "tcp", p.clients[0]); err == nil {
			t.Error("the server still accepts connections after stopping")
		}
	})
}

// TestDurableServer is a smoke test: it runs a node with real sockets, on the real clock.
func TestDurableServer(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	args := []string{"-listen", "IP:127.0.0.1:0", "-data", dir, "-node", "n1", "-timeout", longTimeout}
	p := start(t, args...)
	wantResponse(t, p.dial(), wire.OpAdd, wire.AppendAdd(nil, []byte("id"), []byte("data"), wire.MaxTimeout), "\x00")
	socket := filepath.Join(dir, "admin.sock")
	if info, err := os.Stat(socket); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the admin socket is %v, %v", info, err)
	}
	status, err := dialAdmin(t, socket).Status(t.Context())
	if err != nil || status.Node != "n1" || status.Sessions != 1 {
		t.Errorf("status is %+v, %v", status, err)
	}
	testutil.OK(t, p.Stop())
	if _, err := os.Stat(socket); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the admin socket was not removed: %v", err)
	}
	p = start(t, args...)
	wantResponse(t, p.dial(), wire.OpGet, []byte("id"), "data")

	wantFailure(t, startError(t, args...), 1, "data directory is in use by another process")
}

func dialAdmin(t *testing.T, socket string) *admin.Client {
	client := admin.NewClient(testutil.Address(t, "UNIX:"+socket).Dial)
	t.Cleanup(client.Close)
	return client
}

// startError runs dc_server with arguments that should make it fail to start, and returns its error.
func startError(t *testing.T, args ...string) error {
	realclock.Check(t)
	// The timeout stops the server if it starts unexpectedly.
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	return run(ctx, args, io.Discard, io.Discard)
}

func wantFailure(t *testing.T, err error, code int, part string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), part) || config.Exit(program, err, io.Discard) != code {
		t.Errorf("got %v, want exit status %d with %q", err, code, part)
	}
}

func TestAddressInUse(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		l := testutil.Listen(t, "tcp")
		at := "IP:" + l.Addr().String()
		for _, args := range [][]string{
			{"-memory", "-listen", at},
			{"-memory", "-listen", "IP:127.0.0.1:0", "-admin", at},
			{"-data", t.TempDir(), "-node", "n1", "-listen", at},
			{"-data", t.TempDir(), "-node", "n1", "-listen", "IP:127.0.0.1:0", "-peer", l.Addr().String()},
		} {
			err := startError(t, args...)
			wantFailure(t, err, 1, "address already in use")
			if err != nil && !strings.Contains(err.Error(), l.Addr().String()) {
				t.Errorf("the address is not named: %v", err)
			}
			wantHint(t, err, "Another process is listening")
		}
		file := filepath.Join(t.TempDir(), "file")
		testutil.OK(t, os.WriteFile(file, nil, 0o600))
		err := startError(t, "-memory", "-listen", "UNIX:"+file)
		wantFailure(t, err, 1, "not a socket")
		wantHint(t, err, "is not a socket")
	})
}

// wantHint checks that err has a hint for the operator, and that the hint contains the given text.
func wantHint(t *testing.T, err error, part string) {
	t.Helper()
	var hint *config.HintError
	if !errors.As(err, &hint) || !strings.Contains(hint.Hint, part) {
		t.Errorf("%v: the hint is %+v, want %q", err, hint, part)
	}
}

func TestBadDataDirectory(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "file")
		testutil.OK(t, os.WriteFile(file, []byte("x"), 0o600))
		for _, dir := range []string{file, filepath.Join(file, "data"), "/proc/data"} {
			wantFailure(t, startError(t, "-listen", "IP:127.0.0.1:0", "-node", "n1", "-data", dir), 1,
				"data directory: ")
		}
	})
}

func TestBadNodeName(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		wantFailure(t, startError(t, "-listen", "IP:127.0.0.1:0", "-node", "n 1", "-data", t.TempDir()), 2, "-node: ")
	})
}

// withBackend starts dc_server inside the test process, and makes it use the given backend as its store.
func withBackend(t *testing.T, back *backend) *process {
	t.Helper()
	opts, err := parse([]string{"-memory", "-listen", "IP:" + testcluster.FreeAddress(t), "-admin",
		"UNIX:" + filepath.Join(t.TempDir(), "admin"), "-log-format", "json"}, io.Discard)
	testutil.OK(t, err)
	return startFunc(t, func(ctx context.Context, stdout, stderr io.Writer) error {
		return opts.daemon.Run(ctx, program, stderr, func(ctx context.Context, p *daemon.Process) error {
			return serve(ctx, opts, p, func(*options, *slog.Logger) (*backend, error) { return back, nil }, stdout)
		})
	})
}

func TestOrderOfStopping(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		store := store.NewMemory(0)
		back := openMemory(defaults())
		back.store = store
		var p *process
		var c net.Conn
		var steps []string
		back.stepdown = func(context.Context) error {
			steps = append(steps, "step down")
			if _, err := system.Current().Dial(t.Context(), "tcp", p.clients[0]); err == nil {
				t.Error("a new connection was accepted while leadership is handed over")
			}
			wantResponse(t, c, wire.OpHave, []byte("id"), "\x01")
			if _, err := dialAdmin(t, p.admins[0]).Status(context.Background()); err != nil {
				t.Errorf("no status while leadership is handed over: %v", err)
			}
			return errors.New("nobody to hand over to")
		}
		back.close = func() error {
			steps = append(steps, "close")
			if _, err := testutil.Exchange(c, wire.OpHave, []byte("id")); err == nil {
				t.Error("a request was served while the store was closing")
			}
			if _, err := dialAdmin(t, p.admins[0]).Status(context.Background()); err == nil {
				t.Error("a status request was served while the store was closing")
			}
			return store.Close()
		}
		p = withBackend(t, back)
		c = p.dial()
		wantResponse(t, c, wire.OpHave, []byte("id"), "\x01")
		testutil.OK(t, p.Stop())
		if got := strings.Join(steps, ", "); got != "step down, close" {
			t.Errorf("got steps %q, want step down, close", got)
		}
	})
}

func TestExitStatusWhenStoreStops(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, test := range []struct {
			why  error
			code int
		}{
			{fmt.Errorf("wrapped: %w", raftstore.ErrLeft), 0},
			{raftstore.ErrRemoved, 1},
			{fmt.Errorf("%w: no space", raftstore.ErrDisk), 1},
		} {
			done := make(chan struct{})
			back := openMemory(defaults())
			back.done = done
			back.err = func() error { return test.why }
			back.stepdown = func(context.Context) error {
				t.Error("stepdown was called after the store had stopped")
				return nil
			}
			p := withBackend(t, back)
			close(done)
			err := <-p.Ended
			if code := config.Exit(program, err, io.Discard); code != test.code {
				t.Errorf("%v: exit status %d", test.why, code)
			}
			if err != nil && !errors.Is(err, test.why) {
				t.Errorf("want error %v, got %v", test.why, err)
			}
		}
	})
}

func TestStoreFailsToClose(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		back := openMemory(defaults())
		back.close = func() error { return errors.New("no space") }
		wantFailure(t, withBackend(t, back).Stop(), 1, "cannot close the store: no space")
	})
}

// TestStoreHangs checks that the server exits after a disk failure even if closing the store hangs. Otherwise the
// server would remain the leader, and the cluster could not elect a new leader.
func TestStoreHangs(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		done, thaw := make(chan struct{}), make(chan struct{})
		defer close(thaw)
		back := openMemory(defaults())
		back.done = done
		back.err = func() error { return fmt.Errorf("%w: a write has not ended", raftstore.ErrDisk) }
		back.close = func() error {
			<-thaw
			return nil
		}
		p := withBackend(t, back)
		close(done)
		err := <-p.Ended
		wantFailure(t, err, 1, "a write has not ended")
		wantFailure(t, err, 1, "the data files were not closed")
	})
}
