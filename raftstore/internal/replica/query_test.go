package replica

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/wire"
)

// TestRecordIsNotGoneTooEarly checks that Read does not report a record as expired while an in-flight conditional write
// with an earlier timestamp could still find the record.
func TestRecordIsNotGoneTooEarly(t *testing.T) {
	m, err := state.Open(filepath.Join(t.TempDir(), datadir.StateFile), state.Options{})
	testutil.OK(t, err)
	defer m.Close()
	var index uint64
	apply := func(stamp uint64, ops ...entry.Op) entry.Result {
		t.Helper()
		b := entry.Begin(nil)
		for i := range ops {
			b = entry.AppendOp(b, &ops[i])
		}
		entry.PutHeader(b, entry.Header{Stamp: stamp, Count: len(ops)})
		index++
		results, err := m.Apply(index, 1, b)
		testutil.OK(t, err)
		return results[len(results)-1]
	}
	store := func(counter uint64, c wire.Condition) entry.Op {
		return entry.Op{Kind: entry.Store, Identity: entry.Identity{Origin: 1, Counter: counter, Low: 1}, Timeout: 100,
			ID: []byte("key"), If: c}
	}
	n := &Replica{State: m}
	is := func(now uint64, want error) {
		t.Helper()
		if _, err := n.Read(Query{In: state.Records, ID: []byte("key"), Data: true}, now); err != want {
			t.Errorf("at %d: %v, want %v", now, err, want)
		}
	}
	made := apply(1000, newSession, store(1, wire.Condition{}))
	is(1099, nil)
	is(1100, batch.ErrRetry)
	if r := apply(1099, store(2, wire.Condition{If: wire.IfVersion, Version: made.Version})); r.Status != wire.OK {
		t.Fatalf("a STORE before the record's end: %v", r.Status)
	}
	is(1100, nil)
	is(1199, batch.ErrRetry)
	apply(1199, store(3, wire.Condition{If: wire.IfPresent}))
	is(1199, wire.NotOK)

	part := entry.Part{Part: codec.StringPart(2, []byte("key"), wire.Record{Timeout: 100 * time.Millisecond})}
	apply(1200, entry.Op{Kind: entry.Change, Identity: entry.Identity{Origin: 1, Counter: 4, Low: 1},
		Data: entry.AppendPart(nil, &part)})
	if _, err := n.Read(Query{In: state.Database(2), ID: part.Key}, 1300); err != batch.ErrRetry {
		t.Errorf("in another database: %v, want %v", err, batch.ErrRetry)
	}
}
