package state

import (
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/wire"
)

// TestSealedSessions checks that encrypted (sealed) sessions stay encrypted across a flush and a restart, and that
// storing them raises the state file's format number. A session must be refused if its encryption key would be
// destroyed too early or too late.
func TestSealedSessions(t *testing.T) {
	path := filepath.Join(t.TempDir(), "key")
	now := time.Now()
	if _, err := seal.Create(path, time.Hour, now); err != nil {
		t.Fatal(err)
	}
	keys, err := seal.Open(path)
	testutil.OK(t, err)
	defer keys.Close()
	stamp := uint64(now.UnixMilli())
	sealed := func(id string, expiry uint64) []byte {
		b, err := keys.Seal(nil, 0, []byte(id), []byte("the data"), expiry)
		testutil.OK(t, err)
		return b
	}
	const hour = 3600 * 1000
	file := filepath.Join(t.TempDir(), "state.db")
	m, err := Open(file, Options{})
	testutil.OK(t, err)
	op := func(counter uint64, id string, data []byte, isSealed bool) entry.Op {
		who := entry.Identity{Origin: 1, Counter: counter, Low: 1}
		return entry.Op{
			Kind: entry.Add, Identity: who, Timeout: 2 * hour, ID: []byte(id), Data: data, Sealed: isSealed}
	}
	ops := []entry.Op{
		{Kind: entry.Session, Identity: entry.Identity{Origin: 1}},
		op(1, "plain", []byte("the data"), false),
		op(2, "sealed", sealed("sealed", stamp+2*hour), true),
		op(3, "early", sealed("early", stamp), true),
		op(4, "late", sealed("late", stamp+100*hour), true),
		op(5, "nonsense", []byte("no sealed data at all"), true),
	}
	b := entry.Begin(nil)
	for i := range ops {
		b = entry.AppendOp(b, &ops[i])
	}
	entry.PutHeader(b, entry.Header{Stamp: stamp, Count: len(ops)})
	got, err := m.Apply(1, 1, b)
	testutil.OK(t, err)
	for i, want := range []wire.Status{wire.OK, wire.OK, wire.OK, SealAgain, SealAgain, SealAgain} {
		if got[i].Status != want {
			t.Errorf("operation %d: %v, want %v", i, got[i], want)
		}
	}
	look := func(when string) {
		t.Helper()
		for id, isSealed := range map[string]bool{"plain": false, "sealed": true} {
			d, ok, err := m.Get(Sessions, []byte(id), 0)
			if err != nil || !ok || d.Sealed != isSealed {
				t.Fatalf("%s: %s: %+v, %v, %v", when, id, d, ok, err)
			}
			if !isSealed {
				continue
			}
			if data, err := keys.Open(nil, 0, []byte(id), d.Bytes); err != nil || string(data) != "the data" {
				t.Errorf("%s: %d bytes, %v", when, len(data), err)
			}
		}
		if n := m.Plain(); n != 1 || m.Len() != 2 {
			t.Errorf("%s: %d of %d sessions are not sealed", when, n, m.Len())
		}
	}
	look("in memory")
	testutil.OK(t, m.Flush())
	look("in the file")
	testutil.OK(t, m.Close())
	db, err := bbolt.Open(file, 0o600, nil)
	testutil.OK(t, err)
	db.View(func(tx *bbolt.Tx) error {
		if format := tx.Bucket(metaBucket).Get(formatKey); string(format) != string(formats[sealedFormat]) {
			t.Errorf("the file's format is %q", format)
		}
		return nil
	})
	db.Close()
	if m, err = Open(file, Options{}); err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	look("read again")
}

// TestNotSealedWithIsBounded checks that NotSealedWith limits the size of each batch when records are large, and still
// returns every record.
func TestNotSealedWithIsBounded(t *testing.T) {
	m := newMachine(t, manualFlush)
	const records = 5
	for i := range records {
		op := storeOp(string(rune('a'+i)), wire.Condition{})
		op.Data = make([]byte, resealBatchBytes-1)
		applyNext(t, m, at(1), op)
	}
	var all []string
	for from, begun := uint64(0), false; !begun || from > 0; begun = true {
		var keys []Name
		if keys, from = m.NotSealedWith(seal.RingID{}, true, from); len(keys) > 2 {
			t.Errorf("%d at once", len(keys))
		}
		for _, key := range keys {
			all = append(all, string(key.ID))
		}
	}
	if len(all) != records {
		t.Errorf("%q are not sealed, want %d", all, records)
	}
	if keys, from := m.NotSealedWith(seal.RingID{}, false, 0); len(keys) > 0 || from > 0 {
		t.Errorf("got %v, want no plaintext records", keys)
	}
}

func TestStagedItemsNeedTheirRing(t *testing.T) {
	path, now := filepath.Join(t.TempDir(), "key"), time.Now()
	ring, err := seal.Create(path, time.Hour, now)
	testutil.OK(t, err)
	keys, err := seal.Open(path)
	testutil.OK(t, err)
	defer keys.Close()
	stamp := uint64(now.UnixMilli())
	r := backup.Record{ID: []byte("id"), Expiry: stamp + 60_000, Sealed: true}
	r.Data, err = keys.Seal(nil, 0, r.ID, []byte("data"), r.Expiry)
	testutil.OK(t, err)

	m := newMachine(t, manualFlush)
	applyNext(t, m, at(stamp), stageOp("one"), stageOp("one", r))
	if !m.NeedsRing(ring.ID) {
		t.Error("the ring is not needed during the restore")
	}
	applyNext(t, m, at(stamp), replaceOp("one", 1, false), clearOp(entry.ClearSessions))
	if m.NeedsRing(ring.ID) {
		t.Error("the ring is needed after a flush")
	}
}
