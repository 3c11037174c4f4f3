package state

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/wire"
)

// treeParts returns parts that store a tree with a single page in database 0, and then its root under key.
func treeParts(key string, number uint32, page []byte, timeout time.Duration) []entry.Part {
	pageKey := make([]byte, codec.PageKeySize)
	binary.BigEndian.PutUint32(pageKey, number)
	p, root := partOf(wire.DoStore, string(pageKey), page, 0), partOf(wire.DoStore, key, []byte("root"), timeout)
	p.DB, root.Type, root.Tree = codec.PageDB(0), wire.TypeHash, number
	return []entry.Part{p, root}
}

// TestCompactLeavesNoRemovedData checks each way to remove data, with and without a flush before the compaction.
func TestCompactLeavesNoRemovedData(t *testing.T) {
	const secret, kept = "<removed>", "<kept>"
	ops := func(all ...entry.Op) []entry.Op { return all }
	record := func(value string) entry.Op { return changeOf(partOf(wire.DoStore, "k", []byte(value), 0)) }
	tree := func(number uint32, page string) entry.Op { return changeOf(treeParts("k", number, []byte(page), 0)...) }
	erase := func() entry.Op { return changeOf(partOf(wire.DoErase, "k", nil, 0)) }
	empty := func() entry.Op { return changeOf(partOf(wire.DoEmpty, "", nil, 0)) }
	stage := func(id, value string) []entry.Op {
		r := backup.Record{State: true, Expiry: never, ID: []byte("k"), Data: []byte(value)}
		return ops(stageOp(id), stageOp(id, r))
	}
	for _, c := range []struct {
		name          string
		level         byte
		store, remove []entry.Op
	}{
		{"flush of sessions", level.First, ops(addOp("k", 1000, secret)),
			ops(clearOp(entry.ClearSessions), addOp("k", 1000, kept))},
		{"flush of records", level.Newest, ops(record(secret)), ops(clearOp(entry.ClearRecords), record(kept))},
		{"flush of a tree", level.Newest, ops(tree(1, secret)), ops(empty(), tree(1, kept))},
		{"restore", level.Newest, ops(tree(1, secret)), append(stage("a", kept), replaceOp("a", 1, true))},
		{"restore that aborts another", level.Newest, stage("a", secret), stage("b", kept)},
		{"overwrite", level.Newest, ops(record(secret)), ops(record(kept))},
		{"overwrite without tombstones", level.Tombstones - 1, ops(record(secret)), ops(record(kept))},
		{"overwrite of a tree", level.Newest, ops(tree(1, secret)), ops(tree(2, kept))},
		{"deletion of a tree", level.Newest, ops(tree(1, secret)), ops(erase(), record(kept))},
	} {
		for _, flushed := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, "/flushed=", flushed), func(t *testing.T) {
				m, h := newMachine(t, manualFlush), entry.Header{Stamp: 1, Version: c.level}
				inFile := func(value string) bool {
					file, err := testutil.Written(m.path)
					testutil.OK(t, err)
					return bytes.Contains(file, []byte(value))
				}
				applyNext(t, m, h, c.store...)
				if flush(t, m); !inFile(secret) {
					t.Fatal("the value was not stored")
				}
				if applyNext(t, m, h, c.remove...); flushed {
					flush(t, m)
				}
				want := dump(t, m)
				if compact(t, m); inFile(secret) || !inFile(kept) {
					t.Errorf("the file has the removed value: %t, the new value: %t", inFile(secret), inFile(kept))
				}
				if got := dump(t, reopen(t, m)); got != want {
					t.Errorf("the state has changed to\n%s\nfrom\n%s", got, want)
				}
			})
		}
	}
}
