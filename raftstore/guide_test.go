package raftstore_test

import (
	"context"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// runNode is the program that the Go guide shows.
func runNode(ctx context.Context, dir string, l net.Listener) error {
	node, err := raftstore.Open(raftstore.Config{Dir: dir})
	if err != nil {
		return err
	}
	defer node.Close()

	s, err := server.New(server.Config{Store: node})
	if err != nil {
		return err
	}
	defer s.Close()
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()

	select {
	case err := <-served:
		return err
	case <-node.Done(): // the disk failed, or the cluster removed this node
		return node.Err()
	case <-ctx.Done():
	}
	// Each step may use up its deadline, so it needs its own.
	announce, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	s.Announce(announce) // tells proxies to switch to another node
	stepdown, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = node.Stepdown(stepdown) // hands over the leadership, if possible
	shutdown, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return s.Shutdown(shutdown) // completes the requests in flight
}

func TestGuideShowsTheTestedNode(t *testing.T) {
	guide, err := os.ReadFile(testutil.SourcePath("docs/go.md"))
	testutil.OK(t, err)
	source, err := os.ReadFile(testutil.SourcePath("raftstore/guide_test.go"))
	testutil.OK(t, err)
	_, section, _ := strings.Cut(string(guide), "## Embed a node\n")
	_, code, _ := strings.Cut(section, "```go\n")
	code, _, found := strings.Cut(code, "```")
	if !found || !strings.Contains(string(source), code) {
		t.Errorf("runNode lacks this code of the guide:\n%s", code)
	}
}

// TestGuideNodeStopsCleanly stops the guide's node while a proxy that has no other server stays connected.
func TestGuideNodeStopsCleanly(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		dir, l, stopped := t.TempDir(), testutil.Listen(t, "tcp"), make(chan error, 1)
		go func() { stopped <- runNode(ctx, dir, l) }()

		network := testutil.NetworkOf(t)
		dial := func(ctx context.Context) (net.Conn, error) { return network.Dial(ctx, l.Addr().String()) }
		p, err := proxy.New(proxy.Config{Servers: []proxy.Server{{Name: "node", Dial: dial}}})
		testutil.OK(t, err)
		defer p.Close()
		testutil.Until(t, func() error {
			_, err := p.Put(t.Context(), []byte("k"), wire.Record{}, wire.Condition{})
			return err
		})
		stop()
		testutil.OK(t, <-stopped)
	})
}
