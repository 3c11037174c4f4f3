package storetest

import (
	"errors"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/protocol/internalkey"
	"github.com/distcache/distcache/internal/protocol/stagedcommit"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// stagedCommit checks that staged pieces take effect only together, and only once; see package stagedcommit.
func stagedCommit(t *testing.T, writer, reader store.Keyspace) {
	defer empty(t, writer)
	set := func(db uint8, key string) wire.Part {
		return wire.Part{Do: wire.DoStore, DB: db, Key: []byte(key), Record: wire.Record{Value: []byte(key)}}
	}
	stage := func(parts ...wire.Part) (apply, discard wire.Part, err error) {
		first := stagedcommit.Stage(3, time.Minute)
		version, err := writer.Commit(t.Context(), append([]wire.Part{first}, parts...))
		return stagedcommit.Apply(&first, version), stagedcommit.Discard(&first), err
	}
	a, b, c, old := set(3, "a"), set(4, "b"), set(3, "c"), set(3, "old")
	wantValues := func(when, want string) {
		t.Helper()
		got := ""
		for _, r := range mustRead(t, reader, store.Values, namesOf([]wire.Part{a, b, c, old})...) {
			got += string(r.Value)
		}
		if got != want {
			t.Fatalf("%s: got the values %q, want %q", when, got, want)
		}
	}
	wantConflict := func(when string, parts ...wire.Part) {
		t.Helper()
		if _, err := writer.Commit(t.Context(), parts); !errors.Is(err, wire.OtherVersion) {
			t.Fatalf("%s: got %v, want %v", when, err, wire.OtherVersion)
		}
	}
	mustCommit(t, writer, old)
	applyA, _, errA := stage(a)
	applyB, _, errB := stage(b)
	applyC, discardC, errC := stage(c)
	if err := errors.Join(errA, errB, errC); err != nil {
		t.Fatal(err)
	}
	if counts, err := reader.Count(t.Context()); err != nil || counts[3].Records != 1 {
		t.Errorf("got %d keys beside the pieces and error %v, want 1 key", counts[3].Records, err)
	}
	mustCommit(t, writer, discardC)
	wantConflict("with a discarded piece", applyA, applyB, applyC)
	wantValues("before the commit", "old")

	last, err := writer.Commit(t.Context(), []wire.Part{{Do: wire.DoEmpty, DB: 3}, applyA, applyB, c})
	if err != nil {
		t.Fatal(err)
	}
	wantValues("after the commit", "abc")
	for i, r := range mustRead(t, reader, 0, namesOf([]wire.Part{c, b, a})...) {
		if want := last - uint64(i); r.Version != want {
			t.Errorf("got version %d, want %d", r.Version, want)
		}
	}
	wantConflict("a second time", applyA, applyB)

	for _, p := range []wire.Part{
		{Do: wire.DoEmpty},
		{Do: wire.DoErase, Key: a.Key, If: wire.Condition{If: wire.IfPresent}},
		set(0, internalkey.Functions),
	} {
		if _, _, err := stage(p); err == nil {
			t.Errorf("the part with action %d and key %q was staged", p.Do, p.Key)
		}
	}
}
