package main

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestRefusalsCountAsFailures checks that refused commands appear as failures and as a warning, and that they do not
// change the exit status of "dc_admin check".
func TestRefusalsCountAsFailures(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := testutil.ShortDir(t)
		server, socket := filepath.Join(dir, "server"), filepath.Join(dir, "admin")
		serve(t, server, store.NewMemory(0))
		p := startReady(t, "-server", "UNIX:"+server, "-redis", "IP:127.0.0.1:0", "-admin", "UNIX:"+socket)
		for range 5 {
			wantReply(t, connect(t, p, "tcp", "listening for clients of Redis"), "FLUSHALL\r\n", "-FORBIDDEN")
		}
		testutil.Until(t, func() error {
			var got admin.Proxy
			getJSON(t, socket, "/v1/overview", &got)
			if len(got.Problems) != 1 || slices.ContainsFunc(got.Problems, admin.FailsCheck) || got.Recent.Failed == 0 {
				return fmt.Errorf("the problems are %+v, with %v failures per second", got.Problems, got.Recent.Failed)
			}
			return nil
		})
	})
}

func TestOutageIsRemembered(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := testutil.ShortDir(t)
		server, socket := filepath.Join(dir, "server"), filepath.Join(dir, "admin")
		p := start(t, "-server", "UNIX:"+server, "-redis", "IP:127.0.0.1:0", "-admin", "UNIX:"+socket)
		overview := func() (got admin.Proxy) {
			getJSON(t, socket, "/v1/overview", &got)
			return got
		}
		testutil.Eventually(t, "the statistics show failures", func() bool {
			c := connect(t, p, "tcp", "listening for clients of Redis")
			defer c.Close()
			wantReply(t, c, "GET login\r\n", "-UNAVAILABLE")
			return overview().Recent.Failed > 5
		})
		serve(t, server, store.NewMemory(0))
		testutil.Eventually(t, "the outage is over", func() bool {
			return !slices.ContainsFunc(overview().Problems, admin.FailsCheck)
		})
		if got := overview().Problems; len(got) != 1 || got[0].Kind != "failed-requests" ||
			!strings.Contains(got[0].Text, "because the cluster did not respond") {
			t.Errorf("the problems are %+v", got)
		}
	})
}

// A fullStore refuses every write of a record.
type fullStore struct{ store.Records }

func (fullStore) Put(context.Context, []byte, wire.Record, wire.Condition) (uint64, error) {
	return 0, store.ErrFull
}

func TestProxySaysThatTheClusterIsFull(t *testing.T) {
	for _, c := range []struct{ flag, protocol, request, reply string }{
		{"-redis", "Redis", "SET k v\r\n", "-OOM"},
		{"-memcached", "memcached", "set k 0 0 1\r\nv\r\n", "SERVER_ERROR"},
	} {
		testutil.RunBubble(t, c.protocol, func(t *testing.T) {
			dir := testutil.ShortDir(t)
			server, socket := filepath.Join(dir, "server"), filepath.Join(dir, "admin")
			memory := store.NewMemory(0)
			defer memory.Close()
			serve(t, server, fullStore{memory})
			p := startReady(t, "-server", "UNIX:"+server, c.flag, "IP:127.0.0.1:0", "-admin", "UNIX:"+socket)
			for range 20 {
				wantReply(t, connect(t, p, "tcp", "listening for clients of "+c.protocol), c.request, c.reply)
			}
			testutil.Until(t, func() error {
				var got admin.Proxy
				getJSON(t, socket, "/v1/overview", &got)
				text := fmt.Sprint(got.Problems)
				if !strings.Contains(text, "a database is full") || !strings.Contains(text, "a database was full") {
					return fmt.Errorf("the problems are %s", text)
				}
				return nil
			})
		})
	}
}
