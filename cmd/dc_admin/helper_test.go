package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/healthz"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// A fakeNode is an admin.Node with preset responses. Its lastCall field describes the most recent request to change the
// node or cluster.
type fakeNode struct {
	status   raftstore.Status
	members  []raftstore.Member
	err      error
	lastCall string

	noLeader bool   // If noLeader is set, requests to change the cluster fail with ErrNoLeader.
	notReady string // if set, the readiness check fails with this message
	stuck    string // if set, the liveness check fails with this message

	compacted raftstore.Compacted

	// The embedded Sessions serves requests about cached sessions. It is nil in tests that send no such requests.
	admin.Sessions
}

func (f *fakeNode) Status() raftstore.Status                            { return f.status }
func (f *fakeNode) Members(context.Context) ([]raftstore.Member, error) { return f.members, f.err }
func (f *fakeNode) Join(_ context.Context, peers []string, discard bool) error {
	return f.recordCall("join %v discard=%v", peers, discard)
}
func (f *fakeNode) Leave(context.Context) error                  { return f.recordCall("leave") }
func (f *fakeNode) RemoveNode(_ context.Context, n string) error { return f.recordCall("remove %s", n) }
func (f *fakeNode) Transfer(_ context.Context, n string) error   { return f.recordCall("transfer %q", n) }

func (f *fakeNode) Grant(n string) error { return f.recordCall("grant %s", n) }

func (f *fakeNode) Compact(context.Context) (raftstore.Compacted, error) {
	return f.compacted, f.recordCall("compact")
}

func (f *fakeNode) recordCall(format string, args ...any) error {
	f.lastCall = fmt.Sprintf(format, args...)
	if f.noLeader {
		return raftstore.ErrNoLeader
	}
	return f.err
}

// runSerialBubble runs test as a subtest of t, in a [testutil.SerialBubble].
func runSerialBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { testutil.SerialBubble(t, test) })
}

// serve starts an admin server for node on a Unix socket, and points DC_ADMIN_CONNECT at it. A parallel test may not
// change the environment, so a quick test calls serve in a [testutil.SerialBubble].
func serve(t *testing.T, node admin.Node) {
	t.Helper()
	l := testutil.Listen(t, "unix")
	s := admin.NewServer(node, slog.New(slog.NewTextHandler(io.Discard, nil)))
	s.Handle("GET /readyz", healthz.Handler(func(context.Context) error {
		if f, ok := node.(*fakeNode); ok && f.notReady != "" {
			return errors.New(f.notReady)
		}
		return nil
	}))
	s.Handle("GET /healthz", healthz.Handler(func(context.Context) error {
		if f, ok := node.(*fakeNode); ok && f.stuck != "" {
			return errors.New(f.stuck)
		}
		return nil
	}))
	switch node := node.(type) {
	case admin.Memory:
		s.HandleInspection(node.Records)
	case storeNode:
		s.HandleInspection(node.Store)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	t.Setenv("DC_ADMIN_CONNECT", testutil.At(t, l).String())
}

// mustRun runs dc_admin with args and returns its standard output. It fails the test on an error.
func mustRun(t *testing.T, args ...string) string {
	t.Helper()
	var out bytes.Buffer
	if err := run(t.Context(), args, &out, io.Discard); err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return out.String()
}

// errorOutput returns the text that dc_admin prints on stderr for err. It fails the test if err maps to a successful
// exit status.
func errorOutput(t *testing.T, err error) string {
	t.Helper()
	var stderr bytes.Buffer
	if config.Exit(program, err, &stderr) == 0 {
		t.Fatal("no error")
	}
	return stderr.String()
}
