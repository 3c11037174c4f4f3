package storetest

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/data/scanorder"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// keySet tests the virtual key virtualkey.KeySet, which lets a transaction detect that keys were added to or removed
// from a database. Its version must change when a write creates or deletes a key, and at no other time. A commit that
// requires an unchanged version may fail only after such a write.
func keySet(t *testing.T, clients []store.Keyspace) {
	ctx, s := t.Context(), clients[0]
	empty(t, s)
	commit := func(parts ...wire.Part) func() error {
		return func() error { _, err := s.Commit(ctx, parts); return err }
	}
	part := func(do wire.Do, key string) wire.Part { return wire.Part{Do: do, Key: []byte(key)} }
	put := func() error { _, err := s.Put(ctx, []byte("a"), wire.Record{}, wire.Condition{}); return err }
	read := func(s store.Keyspace) wire.Record {
		records, err := s.Read(ctx, []store.Name{{Key: virtualkey.KeySet}}, store.Values)
		testutil.OK(t, err)
		return records[0]
	}
	last := read(s)
	seen := []uint64{0, last.Version}
	for i, step := range []struct {
		name    string
		write   func() error
		changes bool
		size    uint32
	}{
		{"Put of a new key", put, true, 1},
		{"Put of an existing key", put, false, 1},
		{"Erase", func() error { return s.Erase(ctx, []byte("a"), wire.Condition{}) }, true, 0},
		{"Commit of new keys", commit(part(wire.DoStore, "a"), part(wire.DoStore, "b")), true, 2},
		{"Commit of an existing key", commit(part(wire.DoStore, "b")), false, 2},
		{"Commit that renames a key", commit(part(wire.DoErase, "b"), part(wire.DoStore, "c")), true, 2},
		{"Commit that deletes a key", commit(part(wire.DoErase, "c")), true, 1},
		{"Commit that deletes a missing key", commit(part(wire.DoErase, "c")), false, 1},
		{"Commit to another database", commit(wire.Part{Do: wire.DoStore, DB: 1, Key: []byte("d")}), false, 1},
		{"Commit that empties the database", commit(wire.Part{Do: wire.DoEmpty}), true, 0},
		{"Put after that", put, true, 1},
		{"Clear", func() error { return s.Clear(ctx) }, true, 0},
	} {
		testutil.OK(t, step.write())
		other := clients[i%len(clients)]
		now := read(other)
		if step.changes && slices.Contains(seen, now.Version) || !step.changes && now.Version != last.Version {
			t.Errorf("%s: version %d after %v; want a new version: %v", step.name, now.Version, seen, step.changes)
		}
		if now.Flags != step.size {
			t.Errorf("%s: %d records, want %d", step.name, now.Flags, step.size)
		}
		_, err := other.Commit(ctx, []wire.Part{
			{Do: wire.DoCheck, Key: []byte(virtualkey.KeySet),
				If: wire.Condition{If: wire.IfVersion, Version: last.Version}},
			{Do: wire.DoStore, DB: 2, Key: []byte("dependent")},
		})
		if step.changes && !errors.Is(err, wire.OtherVersion) || !step.changes && err != nil {
			t.Errorf("%s: a commit that depends on the previous version returned %v", step.name, err)
		}
		last, seen = now, append(seen, now.Version)
	}
}

// scanAll checks that one Scan call with the count scanorder.All returns every key of a large database, and that
// ordinary Scan calls return keys in the order of package scanorder.
func scanAll(t *testing.T, clients []store.Keyspace) {
	const db, keys = 10, 11 * wire.MaxParts
	parts := make([]wire.Part, keys)
	for i := range parts {
		parts[i] = wire.Part{Do: wire.DoStore, DB: db, Key: fmt.Append(nil, "key", i)}
	}
	for chunk := range slices.Chunk(parts, wire.MaxParts) {
		_, err := clients[0].Commit(t.Context(), chunk)
		testutil.OK(t, err)
	}
	cursor := uint64(0)
	for _, s := range clients {
		found, next, err := s.Scan(t.Context(), db, 0, scanorder.All, nil)
		if err != nil || len(found) != keys || next != 0 {
			t.Errorf("one step returned %d of %d keys, cursor %d, error %v", len(found), keys, next, err)
		}
		found, next, err = s.Scan(t.Context(), db, cursor, 100, nil)
		testutil.OK(t, err)
		for _, f := range found {
			if at := scanorder.Position(f.Key); at < cursor || at >= next {
				t.Fatalf("the step from %d to %d returned %s, whose position is %d", cursor, next, f.Key, at)
			}
		}
		cursor = next
	}
}
