package raftstore_test

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// TestOpenRefusesUndecodableEntry checks that Open fails if any Raft log entry is too corrupt to decode, with an error
// that names the file and the remedy.
func TestOpenRefusesUndecodableEntry(t *testing.T) {
	testutil.Bubble(t, testOpenRefusesUndecodableEntry)
}

func testOpenRefusesUndecodableEntry(t *testing.T) {
	dir := t.TempDir()
	cfg := raftstore.Config{Dir: dir, Name: "n1"}
	s, err := raftstore.Open(cfg)
	testutil.OK(t, err)
	for i := range 3 {
		testutil.OK(t, s.Add(ctxFor(t, requestTimeout), id(i), data(i), time.Hour))
	}
	testutil.OK(t, s.Close())
	// Truncate the files' preallocated space, because it is slow to copy.
	for _, name := range []string{"raft.db", "state.db"} {
		end, err := boltfile.End(filepath.Join(dir, name))
		testutil.OK(t, errors.Join(err, os.Truncate(filepath.Join(dir, name), end)))
	}
	whole, err := os.ReadFile(filepath.Join(dir, "raft.db"))
	testutil.OK(t, err)
	field := []byte("\xa4Data") // the msgpack encoding of the field name "Data" in a log entry
	tried := 0
	for at := bytes.Index(whole, field); at >= 0; tried++ {
		b := bytes.Clone(whole)
		at += len(field)
		b[at] = 0x12 // corrupt the entry by changing the field's msgpack type to integer
		cfg.Dir = t.TempDir()
		path := filepath.Join(cfg.Dir, "raft.db")
		testutil.OK(t, os.CopyFS(cfg.Dir, os.DirFS(dir)))
		testutil.OK(t, os.WriteFile(path, b, 0o600))
		// Open succeeds if the corrupted bytes are in a page that bbolt no longer uses.
		if s, err := raftstore.Open(cfg); err == nil {
			testutil.OK(t, s.Close())
		} else if !errors.Is(err, raftstore.ErrDisk) ||
			!strings.Contains(err.Error(), path+": cannot read log entry ") ||
			!strings.Contains(err.Error(), "; empty "+cfg.Dir) {
			t.Errorf("corruption at offset %d: got %v", at, err)
		}
		next := bytes.Index(whole[at:], field)
		if next < 0 {
			break
		}
		at += next
	}
	if tried < 3 {
		t.Errorf("%d entries found", tried)
	}
}
