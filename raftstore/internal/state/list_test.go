package state

import (
	"bytes"
	"io"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// TestBackupHasOnlyReachablePages checks that a backup omits the pages of staged trees and of expired roots, but not
// those of a tree that a staged tree has become.
func TestBackupHasOnlyReachablePages(t *testing.T) {
	m, h := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: level.Tombstones}
	const committed = internalkey.StagingPrefix + "3"
	applyNext(t, m, h,
		changeOf(treeParts(internalkey.StagingPrefix+"1", 1, []byte("<staged>"), time.Minute)...),
		changeOf(treeParts("expired", 2, []byte("<expired>"), time.Second)...),
		changeOf(treeParts(committed, 3, []byte("<committed>"), time.Minute)...))
	flush(t, m)
	applyNext(t, m, h, changeOf(treeParts("k", 3, nil, 0)[1], partOf(wire.DoErase, committed, nil, 0)))
	r, err := m.Backup(2000, 0, backup.Header{})
	testutil.OK(t, err)
	defer r.Close()
	file, err := io.ReadAll(r)
	testutil.OK(t, err)
	for text, want := range map[string]bool{internalkey.StagingPrefix: false, "<staged>": false, "<expired>": false,
		"<committed>": true} {
		if got := bytes.Contains(file, []byte(text)); got != want {
			t.Errorf("the backup contains %q: %t, want %t", text, got, want)
		}
	}
}
