package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
	"github.com/distcache/distcache/wire"
)

// wantHealth checks that the node with the data directory dir is alive, and gives the reason notReady, or is ready.
func wantHealth(t *testing.T, dir, notReady string) {
	t.Helper()
	at, err := wire.ParseAddress("UNIX:" + filepath.Join(dir, "admin.sock"))
	testutil.OK(t, err)
	node := admin.NewClient(at.Dial)
	if why, err := node.Alive(t.Context()); why != "" || err != nil {
		t.Errorf("not alive: %q, %v", why, err)
	}
	if why, err := node.Ready(t.Context()); why != notReady || err != nil {
		t.Errorf("Ready = %q, %v; want %q", why, err, notReady)
	}
}

// TestSealKeyArrivesLate checks that a node with data waits for its missing key, can be stopped meanwhile, and starts
// when the key is complete.
func TestSealKeyArrivesLate(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		dir := testutil.ShortDir(t)
		key := filepath.Join(dir, "run", "seal.key")
		args := []string{"-listen", "IP:127.0.0.1:0", "-data", filepath.Join(dir, "node"), "-seal", key}
		if _, usage := errors.AsType[*config.UsageError](run(t.Context(), args, io.Discard, io.Discard)); !usage {
			t.Fatal("a new node without its key must fail with a usage error")
		}
		testutil.OK(t, os.Mkdir(filepath.Dir(key), 0o700))
		_, err := offline.CreateSealKey(key, time.Hour)
		testutil.OK(t, err)
		testutil.OK(t, start(t, args...).Stop())
		content, err := os.ReadFile(key)
		testutil.OK(t, err)
		testutil.OK(t, os.RemoveAll(filepath.Dir(key)))

		for _, deliver := range []bool{false, true} {
			var log testutil.Buffer
			ctx, stop := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- run(ctx, args, io.Discard, &log) }()
			awaitLog := func(text string, times int) {
				t.Helper()
				testutil.Eventually(t, text, func() bool {
					if len(ended) > 0 {
						t.Fatalf("the node has exited: %v", <-ended)
					}
					return strings.Count(log.String(), text) >= times
				})
			}
			awaitLog("waiting for the seal key", 1)
			wantHealth(t, filepath.Join(dir, "node"), "waiting for the seal key")
			if deliver {
				testutil.OK(t, os.Mkdir(filepath.Dir(key), 0o700))
				testutil.OK(t, os.WriteFile(key, nil, 0o600)) // as at the start of a copy
				awaitLog("waiting for the seal key", 2)
				testutil.OK(t, os.WriteFile(key, content, 0o600))
				awaitLog("msg=ready", 1)
				wantHealth(t, filepath.Join(dir, "node"), "")
			}
			stop()
			testutil.OK(t, <-ended)
		}
	})
}
