package raftstore_test

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
)

// Compact reads the log to find how much of it to keep. An entry that the disk has changed is no matter of its own: the
// node is neither ended by that nor kept from closing.
func TestCompactIgnoresCorruptEntry(t *testing.T) {
	testutil.Bubble(t, testCompactIgnoresCorruptEntry)
}

func testCompactIgnoresCorruptEntry(t *testing.T) {
	cfg := raftstore.Config{Dir: t.TempDir(), Name: "n1"}
	s, err := raftstore.Open(cfg)
	testutil.OK(t, err)
	secret := []byte("data that are there once")
	testutil.OK(t, s.Add(ctxFor(t, requestTimeout), id(1), secret, time.Hour))
	testutil.Damage(t, filepath.Join(cfg.Dir, "raft.db"), secret)
	done := make(chan error, 2)
	go func() {
		_, err := s.Compact(ctxFor(t, requestTimeout))
		done <- err
		done <- s.Close()
	}()
	for _, what := range []string{"Compact", "Close"} {
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("%s: %v", what, err)
			}
		case <-time.After(requestTimeout):
			t.Fatalf("%s does not end; the node: %v", what, s.Err())
		}
	}
}
