package raftstore_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/test/rafttest"
	"github.com/distcache/distcache/raftstore/offline"
	"github.com/distcache/distcache/wire"
)

// writeForeignFile creates a file that does not belong to a node, and its parent directories.
func writeForeignFile(t *testing.T, path string) {
	t.Helper()
	testutil.OK(t, os.MkdirAll(filepath.Dir(path), 0o700))
	testutil.OK(t, os.WriteFile(path, []byte("the only copy"), 0o600))
}

// checkForeignFile checks that exactly one path matches pattern, and that it is an intact file of writeForeignFile.
func checkForeignFile(t *testing.T, pattern string) {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) != 1 {
		t.Fatalf("%s matches %q, error %v; want one file", pattern, paths, err)
	}
	content, err := os.ReadFile(paths[0])
	if err != nil || string(content) != "the only copy" {
		t.Errorf("%s has changed: %d bytes, error %v", paths[0], len(content), err)
	}
}

// writeAndClose opens a standalone node, stores a record, and closes the node.
func writeAndClose(t *testing.T, cfg raftstore.Config) {
	t.Helper()
	node, err := raftstore.Open(cfg)
	testutil.OK(t, err)
	defer node.Close()
	_, err = node.Put(rafttest.Ctx(t), []byte("k"), wire.Record{}, wire.Condition{})
	testutil.OK(t, err)
}

func TestFirstOpenKeepsForeignSnapshots(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := raftstore.Config{Dir: t.TempDir()}
		foreign := filepath.Join(cfg.Dir, "snapshots", "2026", "orders.sql")
		writeForeignFile(t, foreign)
		// Snapshot metadata that an earlier node has left behind would keep the new node from starting.
		writeForeignFile(t, filepath.Join(cfg.Dir, "snapshots", "meta.json"))
		for range 2 {
			writeAndClose(t, cfg)
			checkForeignFile(t, foreign)
		}
	})
}

func TestFirstOpenKeepsAFileNamedSnapshots(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := raftstore.Config{Dir: t.TempDir()}
		foreign := filepath.Join(cfg.Dir, "snapshots")
		writeForeignFile(t, foreign)
		t.Log(rafttest.WantOpenError(t, cfg))
		checkForeignFile(t, foreign)
	})
}

func TestFirstOpenFollowsNoLink(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg, elsewhere := raftstore.Config{Dir: t.TempDir()}, t.TempDir()
		foreign := filepath.Join(elsewhere, "meta.json")
		writeForeignFile(t, foreign)
		testutil.OK(t, os.Symlink(elsewhere, filepath.Join(cfg.Dir, "snapshots")))
		writeAndClose(t, cfg)
		checkForeignFile(t, foreign)
	})
}

// TestSalvageKeepsForeignFiles checks a recovery that replaces the Raft log and the snapshots.
func TestSalvageKeepsForeignFiles(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		cfg := raftstore.Config{Dir: t.TempDir(), RaftLog: raftstore.LogWAL}
		writeAndClose(t, cfg)
		writeForeignFile(t, filepath.Join(cfg.Dir, "snapshots", "orders.sql"))
		writeForeignFile(t, filepath.Join(cfg.Dir, "wal", "notes.txt"))
		testutil.OK(t, os.Remove(filepath.Join(cfg.Dir, "wal", "wal-meta.db")))
		_, err := offline.Recover(t.Context(), cfg.Dir, nil, true)
		testutil.OK(t, err)
		writeAndClose(t, cfg)
		checkForeignFile(t, filepath.Join(cfg.Dir, "snapshots", "orders.sql"))
		checkForeignFile(t, filepath.Join(cfg.Dir, "wal.kept-*", "notes.txt"))
	})
}
