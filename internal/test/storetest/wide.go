package storetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Wide runs the conformance tests for [store.Wide]. The store must be empty, and is left empty. All clients must access
// the same store.
func Wide(t *testing.T, clients ...store.Keyspace) {
	for _, s := range clients {
		if err := s.(store.Wide).CheckWide(t.Context()); err != nil {
			t.Fatalf("CheckWide: %v", err)
		}
	}
	writer, reader := clients[0], clients[len(clients)-1]
	step(t, "Ownership", func(t *testing.T) { ownership(t, writer, reader) })
	step(t, "Flat", func(t *testing.T) { flat(t, writer, reader) })
	step(t, "Keys", func(t *testing.T) { wideKeys(t, writer, reader) })
	step(t, "ExactExpiry", func(t *testing.T) { exactExpiry(t, writer, reader) })
	step(t, "Touch", func(t *testing.T) { touch(t, writer, reader) })
	step(t, "StagedCommit", func(t *testing.T) { stagedCommit(t, writer, reader) })
	step(t, "ManyParts", func(t *testing.T) { manyParts(t, writer, reader) })
}

// exactExpiry checks that a store keeps an exact expiry time that is close to the result of the TTL, and otherwise
// uses the TTL.
func exactExpiry(t *testing.T, writer, reader store.Keyspace) {
	const ttl = time.Hour
	name := store.Name{DB: 12, Key: "exact"}
	put := func(at int64) wire.Record {
		mustCommit(t, writer, wire.Part{Do: wire.DoStore, DB: name.DB, Key: []byte(name.Key),
			Record: wire.Record{Timeout: ttl, ExpiresAt: at, ExactExpiry: true}})
		return mustRead(t, reader, store.Roots, name)[0]
	}
	if r := put(time.Now().Add(100 * ttl).UnixMilli()); r.Timeout > ttl+slack {
		t.Errorf("with a distant expiry time: got TTL %v, want at most %v", r.Timeout, ttl)
	}
	start := time.Now()
	at := start.Add(ttl).UnixMilli()
	// On an overloaded machine the write can take so long that the store rightly ignores the expiry time.
	if r := put(at); r.ExpiresAt != at && time.Since(start) < 4*time.Second {
		t.Errorf("got expiry time %d, want %d", r.ExpiresAt, at)
	}
	mustCommit(t, writer, wire.Part{Do: wire.DoErase, DB: name.DB, Key: []byte(name.Key)})
}

func mustCommit(t *testing.T, s store.Keyspace, parts ...wire.Part) {
	t.Helper()
	if _, err := s.Commit(t.Context(), parts); err != nil {
		t.Fatal(err)
	}
}

func mustRead(t *testing.T, s store.Keyspace, how store.How, names ...store.Name) []wire.Record {
	t.Helper()
	records, err := s.Read(t.Context(), names, how)
	if err != nil {
		t.Fatal(err)
	}
	return records
}

func namesOf(parts []wire.Part) (names []store.Name) {
	for _, p := range parts {
		names = append(names, store.Name{DB: p.DB, Key: string(p.Key)})
	}
	return names
}

// ownership stores a tree under the key "a", commits one change, and checks whether the tree's pages remain.
func ownership(t *testing.T, writer, reader store.Keyspace) {
	const db, staged = 15, internalkey.StagingPrefix + "7"
	tree, other := NewTree(db, 7, 200), NewTree(db, 8, 200)
	erase := wire.Part{Do: wire.DoErase, DB: db, Key: []byte("a")}
	flush := wire.Part{Do: wire.DoEmpty, DB: db}
	for _, c := range []struct {
		name  string
		parts []wire.Part
		err   error
		stays bool
		keys  uint64
	}{
		{"erase", []wire.Part{erase}, nil, false, 0},
		{"overwrite", []wire.Part{{Do: wire.DoStore, DB: db, Key: []byte("a")}}, nil, false, 1},
		{"flat stream whose flags equal the tree number", []wire.Part{{Do: wire.DoStore, DB: db, Key: []byte("a"),
			Record: wire.Record{Type: wire.TypeStream, Flags: tree.Number}}}, nil, false, 1},
		{"store the root again", []wire.Part{tree.RootPart("a")}, nil, true, 1},
		{"rename, erase first", []wire.Part{erase, tree.RootPart("b")}, nil, true, 1},
		{"rename, store first", []wire.Part{tree.RootPart("b"), erase}, nil, true, 1},
		{"second owner", []wire.Part{tree.RootPart("b")}, wire.OtherVersion, true, 1},
		{"two new owners", []wire.Part{erase, tree.RootPart("b"), tree.RootPart("c")}, wire.OtherVersion, true, 1},
		{"another tree", other.Parts("a"), nil, false, 1},
		{"a staged tree is not counted", []wire.Part{erase, tree.RootPart(staged)}, nil, true, 0},
		{"pages without a root", other.Pages, nil, true, 1},
		{"flush", []wire.Part{flush}, nil, false, 0},
		{"flush, then the root alone", []wire.Part{flush, tree.RootPart("b")}, nil, false, 1},
		{"flush, then the whole tree", append([]wire.Part{flush}, tree.Parts("b")...), nil, true, 1},
		{"flush of another database", []wire.Part{{Do: wire.DoEmpty, DB: 0}}, nil, true, 1},
	} {
		mustCommit(t, writer, tree.Parts("a")...)
		if _, err := writer.Commit(t.Context(), c.parts); !errors.Is(err, c.err) {
			t.Fatalf("%s: Commit = %v, want %v", c.name, err, c.err)
		}
		// Count goes first, because a node that is behind may return a deleted page.
		if counts, err := reader.Count(t.Context()); err != nil || counts[db].Records != c.keys {
			t.Errorf("%s: Count = %d, %v; want %d", c.name, counts[db].Records, err, c.keys)
		}
		if r := mustRead(t, reader, 0, store.Name{DB: db, Key: virtualkey.KeySet})[0]; uint64(r.Flags) != c.keys {
			t.Errorf("%s: the key set has %d keys, want %d", c.name, r.Flags, c.keys)
		}
		for i, r := range mustRead(t, reader, 0, namesOf(tree.Pages)...) {
			if (r.Version != 0) != c.stays {
				t.Fatalf("%s: page %d has version %d, want it present = %t", c.name, i, r.Version, c.stays)
			}
		}
		if r := mustRead(t, reader, 0, namesOf(other.Pages)...); (r[0].Version != 0) != (c.name == "another tree") {
			t.Errorf("%s: a page of the other tree has version %d", c.name, r[0].Version)
		}
		empty(t, writer)
	}
}

// flat checks reads of a collection that is stored as a tree of pages. With the flag store.Roots, a reader gets the
// root of the tree. Without it, a reader gets the whole collection as one flat value, unless that is too large.
func flat(t *testing.T, writer, reader store.Keyspace) {
	defer empty(t, writer)
	small, large := NewTree(1, 1, 300), NewTree(1, 2, store.MaxRead/100+1)
	mustCommit(t, writer, append(small.Parts("small"), large.Parts("large")...)...)
	names := []store.Name{{DB: 1, Key: "small"}, {DB: 1, Key: "large"}}
	root := mustRead(t, reader, store.Values|store.Roots, names...)[1]
	if root.Tree != 2 || root.Type != wire.TypeHash || !slices.Equal(root.Value, large.Root) {
		t.Errorf("with Roots: got a %v of %d bytes with tree %d, want the root", root.Type, len(root.Value), root.Tree)
	}
	if r := mustRead(t, reader, 0, names...)[0]; r.Tree != 0 || r.Flags != 0 || r.Type != wire.TypeHash {
		t.Errorf("without values: got %+v, want a hash without a tree", r)
	}
	r := mustRead(t, reader, store.Values, names...)
	smallIsFlat := len(r[0].Value) == 1+100*small.Fields
	largeIsOmitted := r[1].LeftOut && len(r[1].Value) == 0 && r[1].Tree == 0
	if !smallIsFlat || !largeIsOmitted {
		t.Errorf("got values of %d and %d bytes, want the first flat and the second omitted", len(r[0].Value),
			len(r[1].Value))
	}
	if err := large.Check(t.Context(), reader, "large"); err != nil {
		t.Error(err)
	}
	if found, _, err := reader.Scan(t.Context(), 1, 0, 1000, []byte("s")); err != nil ||
		!slices.Equal(found, []store.Found{{Key: "small", Type: wire.TypeHash}}) {
		t.Errorf("Scan = %v, %v; want one hash", found, err)
	}
}

func wideKeys(t *testing.T, writer, reader store.Keyspace) {
	defer empty(t, writer)
	parts := []wire.Part{{Do: wire.DoEmpty, DB: 0}} // which has no key, but is not a second part for the empty key
	var want []string
	for _, n := range []int{0, 1, 250, 251, 254, 255, 256, 257, wire.MaxWideKey} {
		key := strings.Repeat("k", n)
		want = append(want, key)
		parts = append(parts, wire.Part{Do: wire.DoStore, Key: []byte(key),
			Record: wire.Record{Value: fmt.Append(nil, n)}})
	}
	mustCommit(t, writer, parts...)
	for i, r := range mustRead(t, reader, store.Values, namesOf(parts[1:])...) {
		if string(r.Value) != fmt.Sprint(len(want[i])) {
			t.Errorf("the key of %d bytes has the value %q", len(want[i]), r.Value)
		}
	}
	for prefix, want := range map[string][]string{"": want, want[6]: want[6:]} {
		found, _, err := reader.Scan(t.Context(), 0, 0, 1000, []byte(prefix))
		var got []string
		for _, f := range found {
			got = append(got, f.Key)
		}
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("Scan with a prefix of %d bytes = %d keys, %v; want %d", len(prefix), len(got), err, len(want))
		}
	}
}

// manyParts checks that a commit of more than wire.MaxParts records is atomic.
func manyParts(t *testing.T, writer, reader store.Keyspace) {
	defer empty(t, writer)
	parts := make([]wire.Part, 3*wire.MaxParts)
	for i := range parts {
		parts[i] = wire.Part{Do: wire.DoStore, DB: 2, Key: fmt.Append(nil, i),
			Record: wire.Record{Timeout: time.Hour}}
	}
	for _, last := range []wire.If{wire.IfPresent, wire.IfAbsent} {
		parts[len(parts)-1].If.If = last
		_, err := writer.Commit(t.Context(), parts)
		if holds := last == wire.IfAbsent; holds && err != nil || !holds && !errors.Is(err, wire.OtherVersion) {
			t.Fatalf("Commit with the last condition %d: %v", last, err)
		}
		for i, r := range mustRead(t, reader, store.Values, namesOf(parts)...) {
			if (r.Version != 0) != (err == nil) {
				t.Fatalf("record %d has version %d after Commit returned %v", i, r.Version, err)
			}
		}
	}
	if r := mustRead(t, reader, store.Roots, namesOf(parts)...)[0]; r.ExpiresAt == 0 {
		t.Error("a read of many records has omitted their expiry times")
	}
}
