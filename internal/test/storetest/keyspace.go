package storetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Keyspace runs the conformance tests for [store.Keyspace]. The store must be empty, and is left empty. All clients
// must access the same store; requests go to each client in turn. Keyspace does not run the tests of [Records].
func Keyspace(t *testing.T, clients ...store.Keyspace) {
	step(t, "Model", func(t *testing.T) { commits(t, clients) })
	step(t, "AllOrNothing", func(t *testing.T) { allOrNothing(t, clients) })
	step(t, "Types", func(t *testing.T) { types(t, clients[0]) })
	step(t, "Large", func(t *testing.T) { large(t, clients[0]) })
	step(t, "Scan", func(t *testing.T) { scan(t, clients) })
	step(t, "ScanAll", func(t *testing.T) { scanAll(t, clients) })
	step(t, "KeySet", func(t *testing.T) { keySet(t, clients) })
	empty(t, clients[0])
}

func empty(t *testing.T, s store.Keyspace) {
	t.Helper()
	var parts []wire.Part
	for db := range uint8(wire.Databases) {
		parts = append(parts, wire.Part{Do: wire.DoEmpty, DB: db})
	}
	if _, err := s.Commit(t.Context(), parts); err != nil {
		t.Fatal(err)
	}
	counts, err := s.Count(t.Context())
	if err != nil || counts != [wire.Databases]store.Count{} {
		t.Errorf("Count after emptying all databases = %v, %v; want zero counts", counts, err)
	}
}

// commits executes random commits on a few records, and compares the results and the stored records with an in-memory
// model.
func commits(t *testing.T, clients []store.Keyspace) {
	rng := rand.New(rand.NewPCG(3, 4))
	stored := make(map[store.Name]wire.Record)
	names := make([]store.Name, 0, 12)
	for i := range cap(names) {
		names = append(names, store.Name{DB: uint8(i % 3 * 7), Key: strconv.Itoa(i / 3)})
	}
	var newest uint64
	reads := []store.How{store.Values, 0, store.Values | store.ToChange}
	for i := range 300 {
		s := clients[i%len(clients)]
		rng.Shuffle(len(names), func(i, j int) { names[i], names[j] = names[j], names[i] })
		holds, parts := true, make([]wire.Part, 1+rng.IntN(4))
		next := make(map[store.Name]wire.Record)
		for i := range parts {
			n, p := names[i], &parts[i]
			old, found := stored[n]
			*p = wire.Part{Do: wire.Do(rng.IntN(3)), DB: n.DB, Key: []byte(n.Key)}
			switch rng.IntN(8) {
			case 0:
				p.If.If = wire.IfAbsent
				holds = holds && !found
			case 1:
				p.If.If = wire.IfPresent
				holds = holds && found
			case 2, 3:
				p.If = wire.Condition{If: wire.IfVersion, Version: old.Version + rng.Uint64N(8)/7}
				holds = holds && found && p.If.Version == old.Version
			}
			if p.Do == wire.DoStore {
				p.Record = wire.Record{Type: wire.Type(rng.IntN(5)), Flags: rng.Uint32(),
					Value: []byte(strings.Repeat("v", rng.IntN(5))), KeepExpiry: rng.IntN(4) == 0}
				if rng.IntN(2) == 0 {
					p.Timeout = time.Hour
				}
				r := p.Record
				r.KeepExpiry = false
				if p.KeepExpiry && found {
					r.Timeout = old.Timeout
				}
				next[n] = r
			}
		}
		version, err := s.Commit(t.Context(), parts)
		if holds && err != nil || !holds && err != wire.OtherVersion {
			t.Fatalf("commit %d of %+v on %v: %v", i, parts, stored, err)
		}
		if holds {
			for i := len(parts) - 1; i >= 0; i-- {
				switch p := &parts[i]; p.Do {
				case wire.DoErase:
					delete(stored, names[i])
				case wire.DoStore:
					r := next[names[i]]
					r.Version = version
					if version <= newest {
						t.Fatalf("commit %d: got version %d, want more than %d", i, version, newest)
					}
					version--
					stored[names[i]] = r
				}
			}
			for _, r := range stored {
				newest = max(newest, r.Version)
			}
		}
		reader := clients[(i+1)%len(clients)]
		if err := checkRecords(t.Context(), reader, names, stored, reads[i%len(reads)]); err != nil {
			t.Fatalf("after commit %d of %+v: %v", i, parts, err)
		}
	}
	if _, err := clients[0].Commit(t.Context(), []wire.Part{{Do: wire.DoEmpty, DB: 7}}); err != nil {
		t.Fatal(err)
	}
	for n := range stored {
		if n.DB == 7 {
			delete(stored, n)
		}
	}
	if err := checkRecords(t.Context(), clients[0], names, stored, reads...); err != nil {
		t.Errorf("after a database was emptied: %v", err)
	}
	counts, err := clients[len(clients)-1].Count(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for db, c := range counts {
		var want store.Count
		for n, r := range stored {
			if int(n.DB) == db {
				want.Records++
				if r.Timeout > 0 {
					want.Expiring++
				}
			}
		}
		countsMatch := c.Records == want.Records && c.Expiring == want.Expiring
		ttlMatches := (c.Left > 0) == (want.Expiring > 0) && c.Left <= time.Hour+slack
		if !countsMatch || !ttlMatches {
			t.Errorf("database %d: %+v, want %+v", db, c, want)
		}
	}
}

// checkRecords reads the named records from s, once with each of the given read options. It returns an error if a
// result differs from the expected record in the map.
func checkRecords(ctx context.Context, s store.Keyspace, names []store.Name, stored map[store.Name]wire.Record,
	reads ...store.How) error {
	for _, how := range reads {
		got, err := s.Read(ctx, names, how)
		if err != nil || len(got) != len(names) {
			return fmt.Errorf("reading %d records returned %d, error %w", len(names), len(got), err)
		}
		for i, r := range got {
			want := stored[names[i]]
			if !matchesRecord(r, want, how&store.Values != 0) || r.Type != want.Type || r.LeftOut {
				return fmt.Errorf("reading %v: got %+v, want %+v", names[i], r, want)
			}
		}
	}
	return nil
}

// allOrNothing checks that commits are atomic. Concurrent clients transfer money between accounts in two databases, and
// every Read must find the same total.
func allOrNothing(t *testing.T, clients []store.Keyspace) {
	const accounts, each, moves = 4, 100, 15
	var names []store.Name
	var parts []wire.Part
	for i := range accounts {
		n := store.Name{DB: uint8(i % 2), Key: "account" + strconv.Itoa(i)}
		names = append(names, n)
		parts = append(parts, wire.Part{Do: wire.DoStore, DB: n.DB, Key: []byte(n.Key),
			Record: wire.Record{Value: []byte(strconv.Itoa(each))}})
	}
	if _, err := clients[0].Commit(t.Context(), parts); err != nil {
		t.Fatal(err)
	}
	look := func(s store.Keyspace) error {
		all, err := s.Read(t.Context(), names, store.Values)
		if err != nil {
			return err
		}
		sum := 0
		for _, r := range all {
			n, _ := strconv.Atoi(string(r.Value))
			sum += n
		}
		if sum != accounts*each {
			return fmt.Errorf("sum of all accounts: got %d, want %d", sum, accounts*each)
		}
		return nil
	}
	var group sync.WaitGroup
	for i := range 4 {
		s, rng := clients[i%len(clients)], rand.New(rand.NewPCG(5, uint64(i)))
		group.Go(func() {
			for done := 0; done < moves; {
				err := move(t.Context(), s, names[rng.IntN(accounts/2)], names[accounts/2+rng.IntN(accounts/2)])
				if err == nil {
					done++
					err = look(s)
				}
				if err != nil && !errors.Is(err, wire.OtherVersion) {
					t.Error(err)
					return
				}
			}
		})
	}
	group.Wait()
}

func move(ctx context.Context, s store.Keyspace, from, to store.Name) error {
	all, err := s.Read(ctx, []store.Name{from, to}, store.Values|store.ToChange)
	if err != nil {
		return err
	}
	parts := make([]wire.Part, len(all))
	for i, n := range []store.Name{from, to} {
		money, _ := strconv.Atoi(string(all[i].Value))
		parts[i] = wire.Part{Do: wire.DoStore, DB: n.DB, Key: []byte(n.Key),
			If:     wire.Condition{If: wire.IfVersion, Version: all[i].Version},
			Record: wire.Record{Value: []byte(strconv.Itoa(money - 1 + 2*i))}}
	}
	_, err = s.Commit(ctx, parts)
	return err
}

// types checks how single-record operations treat a Redis collection, such as a hash. Load must fail with
// wire.OtherType. Put must replace the collection, and Erase must delete it.
func types(t *testing.T, s store.Keyspace) {
	ctx, key := t.Context(), []byte("collection")
	hash := []wire.Part{{Do: wire.DoStore, Key: key, Record: wire.Record{Type: wire.TypeHash, Value: []byte("fields")}}}
	for _, step := range []struct {
		name string
		do   func() error
		want error
	}{
		{"commit", func() error { _, err := s.Commit(ctx, hash); return err }, nil},
		{"Load", func() error { _, err := s.Load(ctx, key, true); return err }, wire.OtherType},
		{"Load without the value", func() error { _, err := s.Load(ctx, key, false); return err }, wire.OtherType},
		{"Erase", func() error { return s.Erase(ctx, key, wire.Condition{}) }, nil},
		{"commit again", func() error { _, err := s.Commit(ctx, hash); return err }, nil},
		{"Put", func() error { _, err := s.Put(ctx, key, wire.Record{}, wire.Condition{}); return err }, nil},
		{"Load of the string", func() error { _, err := s.Load(ctx, key, true); return err }, nil},
		{"Erase of the string", func() error { return s.Erase(ctx, key, wire.Condition{}) }, nil},
	} {
		if err := step.do(); err != step.want {
			t.Errorf("%s: got %v, want %v", step.name, err, step.want)
		}
	}
}

// large tests the size limits of s. A Commit must accept the maximum number of records, and also a value of the maximum
// size. A Read must return at most store.MaxRead bytes.
func large(t *testing.T, s store.Keyspace) {
	var parts []wire.Part
	var names []store.Name
	for i := range wire.MaxParts {
		names = append(names, store.Name{DB: 3, Key: "many" + strconv.Itoa(i)})
		parts = append(parts, wire.Part{Do: wire.DoStore, DB: 3, Key: []byte(names[i].Key),
			Record: wire.Record{Value: []byte("v")}})
	}
	if _, err := s.Commit(t.Context(), parts); err != nil {
		t.Fatal(err)
	}
	all, err := s.Read(t.Context(), names, store.Values)
	if err != nil || slices.ContainsFunc(all, func(r wire.Record) bool { return string(r.Value) != "v" }) {
		t.Errorf("Read of %d small records: wrong values or error %v", len(names), err)
	}

	value := patternValue(wire.MaxLongValue)
	parts, names = parts[:4], names[:4]
	parts[0].Value = value
	if _, err := s.Commit(t.Context(), parts[:1]); err != nil {
		t.Fatal(err)
	}
	if one, err := s.Read(t.Context(), names[:1], store.Values); err != nil || string(one[0].Value) != string(value) {
		t.Errorf("Read of the largest value: got %d bytes, error %v; want the stored value", len(one[0].Value), err)
	}
	value = value[:wire.MaxValue-1000]
	for i := range parts {
		parts[i].Value = value
	}
	if _, err := s.Commit(t.Context(), parts); err != nil {
		t.Fatal(err)
	}
	all, err = s.Read(t.Context(), names, store.Values)
	if err != nil {
		t.Fatal(err)
	}
	size := 0
	for i, r := range all {
		size += len(r.Value)
		if r.Version == 0 || r.LeftOut == (len(r.Value) > 0) {
			t.Errorf("record %d: version %d, %d bytes, left out: %v", i, r.Version, len(r.Value), r.LeftOut)
		}
		one, err := s.Read(t.Context(), names[i:i+1], store.Values)
		if err != nil || string(one[0].Value) != string(value) || one[0].Version != r.Version {
			t.Errorf("Read of record %d alone: wrong result of %d bytes, error %v", i, len(one[0].Value), err)
		}
	}
	if size > store.MaxRead {
		t.Errorf("Read returned %d bytes, want at most %d", size, store.MaxRead)
	}
}

// patternValue returns size bytes of a pattern that reveals misplaced chunks. It repeats a short block, because filling
// each byte in a loop is slow under the race detector.
func patternValue(size int) []byte {
	part := make([]byte, 4093) // a prime length, so that the pattern does not align with chunk sizes
	for i := range part {
		part[i] = byte(i * i)
	}
	return bytes.Repeat(part, size/len(part)+1)[:size]
}

// scan checks that Scan returns every key that exists during the whole scan, even if other keys are created and deleted
// meanwhile and each step goes through a different client.
func scan(t *testing.T, clients []store.Keyspace) {
	const stay, more = 100, 200
	change := func(do wire.Do, prefix string, n int) {
		var parts []wire.Part
		for i := range n {
			parts = append(parts, wire.Part{Do: do, DB: 9, Key: []byte(prefix + strconv.Itoa(i))})
		}
		if _, err := clients[0].Commit(t.Context(), parts); err != nil {
			t.Fatal(err)
		}
	}
	change(wire.DoStore, "stay", stay)
	for _, prefix := range []string{"", "stay1", "none"} {
		found, cursor := make(map[string]int), uint64(0)
		for step := 0; ; step++ {
			keys, next, err := clients[step%len(clients)].Scan(t.Context(), 9, cursor, 10, []byte(prefix))
			if err != nil {
				t.Fatal(err)
			}
			for _, f := range keys {
				found[f.Key]++
				if !strings.HasPrefix(f.Key, prefix) || f.Type != wire.TypeString {
					t.Errorf("Scan returned %+v, want only strings with the prefix %q", f, prefix)
				}
			}
			if cursor = next; cursor == 0 {
				break
			}
			if step > 10*stay {
				t.Fatal("Scan does not terminate")
			}
			switch step % 8 {
			case 0:
				change(wire.DoStore, "go", more)
			case 4:
				change(wire.DoErase, "go", more)
			}
		}
		for i := range stay {
			key := "stay" + strconv.Itoa(i)
			if stored := strings.HasPrefix(key, prefix); (found[key] > 0) != stored {
				t.Errorf("Scan returned %s %d times for the prefix %q", key, found[key], prefix)
			}
		}
	}
}
