package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/daemon"
	"github.com/distcache/distcache/cmd/internal/healthz"
	"github.com/distcache/distcache/internal/base/system"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// webClient returns an HTTP client that uses the test's network. The TLS configuration may be nil.
func webClient(t *testing.T, config *tls.Config) *http.Client {
	transport := &http.Transport{DialContext: system.Current().Dial, TLSClientConfig: config}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Timeout: testutil.Timeout, Transport: transport}
}

func TestNodeIsObservedOverTCPAndBesideTheLocalSocket(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		p := start(t, "-listen", "IP:127.0.0.1:0", "-data", dir, "-node", "n1", "-timeout", longTimeout, "-admin",
			"UNIX:"+dir+"/a",
			"-admin", "IP:127.0.0.1:0")
		if _, err := dialAdmin(t, p.admins[0]).Status(t.Context()); err != nil {
			t.Error(err)
		}
		testutil.Until(t, func() error {
			if code, body := testutil.Page(t, "tcp", p.admins[1], "/readyz"); code != http.StatusOK {
				return errors.New(body)
			}
			return nil
		})
		wantResponse(t, p.dial(), wire.OpAdd, wire.AppendAdd(nil, []byte("id"), []byte("data"), wire.MaxTimeout),
			"\x00")
		if code, body := testutil.Page(t, "tcp", p.admins[1], "/healthz"); code != http.StatusOK || body != "ok\n" {
			t.Errorf("health: %d %q", code, body)
		}
		code, body := testutil.Page(t, "tcp", p.admins[1], "/metrics")
		for _, want := range []string{`distcache_requests_total{operation="add",status="ok"} 1`, "distcache_sessions 1",
			`distcache_raft_role{role="leader"} 1`} {
			if code != http.StatusOK || !strings.Contains(body, want) {
				t.Errorf("metrics: %d, %s is missing", code, want)
			}
		}
		resp, err := webClient(t, nil).Post("http://"+p.admins[1]+"/v1/leave", "application/json",
			strings.NewReader("{}"))
		if err != nil || resp.StatusCode != http.StatusForbidden {
			t.Errorf("a change over TCP is answered %v, %v", resp, err)
		}
		resp.Body.Close()
	})
}

func TestNodeWithoutLeaderIsAliveAndNotReady(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var members []string
		for _, name := range []string{"n1", "n2", "n3"} {
			members = append(members, name+"="+testcluster.FreeAddress(t))
		}
		startNode := func(name string) *process {
			return start(t, "-listen", "IP:127.0.0.1:0", "-data", t.TempDir(), "-node", name,
				"-cluster", strings.Join(members, ","), "-admin", "IP:127.0.0.1:0")
		}
		p := startNode("n1")
		if code, body := testutil.Page(t, "tcp", p.admins[0], "/healthz"); code != http.StatusOK {
			t.Errorf("health: %d %q", code, body)
		}
		code, body := testutil.Page(t, "tcp", p.admins[0], "/readyz")
		if code != http.StatusServiceUnavailable || body == "" {
			t.Errorf("readiness: %d %q", code, body)
		}
		_, body = testutil.Page(t, "tcp", p.admins[0], "/metrics")
		if !strings.Contains(body, "distcache_raft_has_leader 0") {
			t.Error("the metrics know a leader")
		}
		const ready = `"msg":"ready"`
		if log := p.Log.String(); strings.Contains(log, ready) {
			t.Errorf("the log says that it is ready:\n%s", log)
		}
		startNode("n2")
		testcluster.Eventually(t, func() error {
			if log := p.Log.String(); !strings.Contains(log, ready) {
				return fmt.Errorf("the log does not say that it is ready:\n%s", log)
			}
			return nil
		})
		testcluster.Eventually(t, func() error { // retry, since the node may have lost its leader again
			if code, body := testutil.Page(t, "tcp", p.admins[0], "/readyz"); code != http.StatusOK {
				return fmt.Errorf("the log says that it is ready: %d %q", code, body)
			}
			return nil
		})
	})
}

// A fakeNode is an admin.Node that returns a fixed status.
type fakeNode struct {
	admin.Node
	status raftstore.Status
}

func (f fakeNode) Status() raftstore.Status { return f.status }

func TestReady(t *testing.T) {
	full := raftstore.Status{Process: raftstore.Process{DiskTrouble: "the disk is nearly full"}}
	for _, c := range []struct {
		status   raftstore.Status
		unready  error
		ok       bool
		contains string // contains is a substring of the expected response body.
	}{
		{ok: true},
		{unready: errors.New("no leader"), contains: "no leader"},
		{status: full, ok: true, contains: "nearly full"},
	} {
		back := &backend{node: fakeNode{status: c.status}, ready: func(context.Context) error { return c.unready }}
		s := &service{Service: daemon.NewService(&daemon.Process{}), back: back}
		w := httptest.NewRecorder()
		healthz.Handler(s.ready).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/readyz", nil))
		if (w.Code == http.StatusOK) != c.ok || !strings.Contains(w.Body.String(), c.contains) {
			t.Errorf("%+v: %d %q", c, w.Code, w.Body)
		}
		s.CloseClients()
		if s.ready(t.Context()) == nil {
			t.Errorf("%+v: ready while it stops", c)
		}
	}
}

// TestClientsAreRejectedUntilStoreIsOpen checks that connections made before the store is open are closed instead of
// left waiting.
func TestClientsAreRejectedUntilStoreIsOpen(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		opts, err := parse([]string{"-memory", "-listen", "IP:" + testcluster.FreeAddress(t), "-log-format", "json"},
			io.Discard)
		testutil.OK(t, err)
		at := opts.listen[0]
		p := startFunc(t, func(ctx context.Context, stdout, stderr io.Writer) error {
			return opts.daemon.Run(ctx, program, stderr, func(ctx context.Context, p *daemon.Process) error {
				return serve(ctx, opts, p, func(opts *options, log *slog.Logger) (*backend, error) {
					nc, err := at.Dial(ctx)
					if err != nil {
						return nil, err
					}
					defer nc.Close()
					nc.SetReadDeadline(time.Now().Add(testutil.Timeout))
					var timeout net.Error
					if _, err := nc.Read(make([]byte, 1)); err == nil || errors.As(err, &timeout) && timeout.Timeout() {
						t.Errorf("before the store is open, a connection gives %v", err)
					}
					return openBackend(opts, log)
				}, stdout)
			})
		})
		wantResponse(t, p.dial(), wire.OpHave, []byte("id"), "\x01")
	})
}

// TestHangupWhileTheStoreOpens checks that a SIGHUP received while the store is opening, which can take a long time,
// does not stop the server. The server must reload its certificate once it has started.
func TestHangupWhileTheStoreOpens(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ca := certificates(t, map[string]tlsconf.Role{"n1": tlsconf.Node})
		opts, err := parse([]string{"-memory", "-listen", "TLS:127.0.0.1:0", "-certs", filepath.Join(ca, "n1"),
			"-log-format", "json"}, io.Discard)
		testutil.OK(t, err)
		p := startFunc(t, func(ctx context.Context, stdout, stderr io.Writer) error {
			return opts.daemon.Run(ctx, program, stderr, func(ctx context.Context, p *daemon.Process) error {
				return serve(ctx, opts, p, func(opts *options, log *slog.Logger) (*backend, error) {
					testutil.OK(t, os.Remove(filepath.Join(ca, "n1", "cert.pem")))
					testutil.Signal(t, syscall.SIGHUP)
					return openBackend(opts, log)
				}, stdout)
			})
		})
		// Only a reload triggered by SIGHUP logs this message, so it proves that the signal was handled.
		const missed = "cannot reload certificates; keeping the current certificates"
		testutil.Eventually(t, "the certificate is read again", func() bool {
			return strings.Contains(p.Log.String(), missed)
		})
	})
}
