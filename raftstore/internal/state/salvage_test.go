package state

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/backup"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/wire"
)

func setStringOp(key, value string) entry.Op {
	return changeOf(partOf(wire.DoStore, key, []byte(value), 0))
}

func touchForAnHourOp(key string) entry.Op {
	return changeOf(partOf(wire.DoTouch, key, nil, time.Hour))
}

// TestTouchOfDamagedValue checks that a new TTL neither stops the machine nor makes a damaged value look intact.
func TestTouchOfDamagedValue(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, withSums, setStringOp("bad", "to be damaged"), setStringOp("good", "intact"))
	m = reopen(t, m)
	testutil.Damage(t, m.path, []byte("to be damaged"))
	for range 2 {
		applyNext(t, m, withSums, touchForAnHourOp("bad"), touchForAnHourOp("good"))
		flush(t, m)
		if m.Damage() == nil || m.backlog.bytes != 0 {
			t.Fatalf("the known damage is %v, and %d bytes are unflushed", m.Damage(), m.backlog.bytes)
		}
		if _, _, err := m.Get(Records, []byte("bad"), 0); !errors.Is(err, boltfile.ErrDamaged) {
			t.Fatalf("reading the damaged record: %v", err)
		}
		if err := m.VerifyFile(t.Context(), new(atomic.Uint64)); !errors.Is(err, boltfile.ErrDamaged) {
			t.Fatalf("checking the file: %v", err)
		}
	}
	applyNext(t, m, withSums, setStringOp("bad", "new"))
	testutil.OK(t, m.VerifyFile(t.Context(), new(atomic.Uint64)))
	testutil.OK(t, m.Damage())
	if d, _, err := reopen(t, m).Get(Records, []byte("good"), 0); string(d.Bytes) != "intact" {
		t.Errorf("the intact record is lost: %v", err)
	}
}

// TestTouchWhileDamageMoves touches a damaged record again while a flush moves it, and deletes the record's origin.
func TestTouchWhileDamageMoves(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, withSums, setStringOp("bad", "to be damaged"))
	m = reopen(t, m)
	m.LimitGarbage(0)
	testutil.Damage(t, m.path, []byte("to be damaged"))
	applyNext(t, m, withSums, touchForAnHourOp("bad"))
	set := m.takeFlushSet()
	applyNext(t, m, withSums, touchForAnHourOp("bad"))
	testutil.OK(t, errors.Join(m.loadTouched(set), m.commit(set)))
	m.finishFlush(set)
	for range 2 {
		if _, _, err := m.Get(Records, []byte("bad"), 0); !errors.Is(err, boltfile.ErrDamaged) {
			t.Fatalf("reading the damaged record: %v", err)
		}
		flush(t, m)
	}
	applyNext(t, m, withSums, setStringOp("bad", "new"))
	testutil.OK(t, m.VerifyFile(t.Context(), new(atomic.Uint64)))
}

// describeBackup reads and closes a backup, and returns the sorted descriptions of its items.
func describeBackup(t *testing.T, stream io.ReadCloser, describe func(backup.Record) string) (items []string) {
	t.Helper()
	defer stream.Close()
	reader, err := backup.NewReader(stream)
	testutil.OK(t, err)
	for {
		var r backup.Record
		err := reader.Next(&r)
		if err == io.EOF {
			slices.Sort(items)
			return items
		}
		testutil.OK(t, err)
		items = append(items, describe(r))
	}
}

func TestSalvageOmitsOnlyDamagedItems(t *testing.T) {
	m := newMachine(t, manualFlush)
	applyNext(t, m, withSums, setStringOp("a", "BROKEN string"), setStringOp("b", "touched"),
		setStringOp("c", "overwritten"), setStringOp(internalkey.Functions, "BROKEN only in the file"),
		changeOf(treeParts("d", 1, []byte("BROKEN page"), 0)...), changeOf(treeParts("e", 2, []byte("page"), 0)...))
	m = reopen(t, m)
	testutil.Damage(t, m.path, []byte("BROKEN"))
	testutil.Damage(t, m.path, generationsKey)
	applyNext(t, m, withSums, touchForAnHourOp("b"), setStringOp("c", "unflushed"))

	var lost atomic.Uint64
	stream, err := m.Salvage(1, 0, backup.Header{}, &lost)
	testutil.OK(t, err)
	got := describeBackup(t, stream, func(r backup.Record) string { return string(r.Data) })
	want := []string{"BROKEN only in the file", "page", "root", "touched", "unflushed"}
	if !slices.Equal(got, want) || lost.Load() != 2 {
		t.Errorf("saved %q and lost %d, want %q and 2", got, lost.Load(), want)
	}
}

// TestSalvageOfIntactFile checks that Salvage saves the same items as Backup, even if later entries change them.
func TestSalvageOfIntactFile(t *testing.T) {
	options := manualFlush
	options.CacheBytes = 1
	g, m := newGenerator(1), newMachine(t, options)
	applyRandom := func() {
		for range 5 {
			h, ops := g.entry()
			applyNext(t, m, h, ops...)
		}
	}
	describe := func(r backup.Record) string { return fmt.Sprint(r) }
	for round := range 30 {
		if round == 15 {
			g.useOutOfLine(t)
		}
		applyRandom()
		now, _ := m.Clock()
		var lost atomic.Uint64
		salvaged, err := m.Salvage(now, 0, backup.Header{}, &lost)
		testutil.OK(t, err)
		regular, err := m.Backup(now, 0, backup.Header{})
		testutil.OK(t, err)
		applyRandom()
		flush(t, m)
		got, want := describeBackup(t, salvaged, describe), describeBackup(t, regular, describe)
		if !slices.Equal(got, want) || lost.Load() != 0 {
			t.Fatalf("round %d: the %d items differ from the backup's %d; %d lost", round, len(got), len(want),
				lost.Load())
		}
	}
}
