package storetest

import (
	"errors"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// touch checks that wire.DoTouch changes a record's expiry and version, and nothing else. Its TTLs are so long that an
// encrypting store has no reason to refuse.
func touch(t *testing.T, writer, reader store.Keyspace) {
	defer empty(t, writer)
	const db, month = 2, 30 * 24 * time.Hour
	tree := NewTree(db, 7, 200)
	mustCommit(t, writer, append(tree.Parts("root"), wire.Part{Do: wire.DoStore, DB: db, Key: []byte("flat"),
		Record: wire.Record{Value: []byte("value"), Flags: 5}})...)
	part := func(key string, c wire.Condition, timeout time.Duration) wire.Part {
		return wire.Part{Do: wire.DoTouch, DB: db, Key: []byte(key), If: c, Record: wire.Record{Timeout: timeout}}
	}
	present := wire.Condition{If: wire.IfPresent}
	for _, timeout := range []time.Duration{month, 2 * month, 0} {
		parts := []wire.Part{part("flat", present, timeout), part("root", present, timeout)}
		before := mustRead(t, reader, store.Values|store.Roots, namesOf(parts)...)
		version, err := writer.Commit(t.Context(), parts)
		if err != nil {
			t.Fatal(err)
		}
		for i, r := range mustRead(t, reader, store.Values|store.Roots, namesOf(parts)...) {
			old := before[i]
			keepsMetadata := r.Flags == old.Flags && r.Type == old.Type && r.Tree == old.Tree
			if !keepsMetadata || string(r.Value) != string(old.Value) {
				t.Errorf("%s: a touch has changed the value, the flags, the type or the tree", parts[i].Key)
			}
			hasNewVersion := r.Version == version-1+uint64(i) && r.Version > old.Version
			hasNewTTL := matchesTTL(r.Timeout, timeout) && r.Timeout >= timeout-time.Hour
			if !hasNewVersion || !hasNewTTL {
				t.Errorf("%s: version %d and TTL %v after a touch with TTL %v that returned version %d",
					parts[i].Key, r.Version, r.Timeout, timeout, version)
			}
		}
	}
	outdated := wire.Condition{If: wire.IfVersion, Version: 1}
	for name, c := range map[string]struct {
		parts []wire.Part
		want  error
	}{
		"missing record": {[]wire.Part{part("missing", present, month)}, wire.OtherVersion},
		"old version":    {[]wire.Part{part("flat", outdated, 0)}, wire.OtherVersion},
		"after a flush":  {[]wire.Part{{Do: wire.DoEmpty, DB: db}, part("flat", present, 0)}, wire.OtherVersion},
	} {
		if _, err := writer.Commit(t.Context(), c.parts); !errors.Is(err, c.want) {
			t.Errorf("%s: Commit = %v, want %v", name, err, c.want)
		}
	}
	withValue := part("flat", present, 0)
	withValue.Value = []byte("v")
	unconditional, internal := part("flat", wire.Condition{}, 0), part(internalkey.Functions, present, 0)
	for _, p := range []wire.Part{withValue, unconditional, internal} {
		if err := codec.CheckWidePart(&p); err != wire.Corrupt {
			t.Errorf("CheckWide of an invalid touch of %q = %v, want CORRUPT", p.Key, err)
		}
	}
	if err := tree.Check(t.Context(), reader, "root"); err != nil {
		t.Error(err)
	}
}
