// Package storetest provides conformance tests for implementations of [store.Records] and [store.Keyspace]. It also
// has stores and servers for the tests of clients.
package storetest

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// Records runs the conformance tests for [store.Records]. The store must be empty. All clients must access the same
// store, as the nodes of one cluster do; requests go to each client in turn.
func Records(t *testing.T, clients ...store.Records) {
	step(t, "Model", func(t *testing.T) { model(t, clients) })
	step(t, "Namespaces", func(t *testing.T) { namespaces(t, clients[0]) })
	step(t, "Together", func(t *testing.T) { sequences(t, clients) })
	step(t, "Update", func(t *testing.T) { update(t, clients) })
	step(t, "Append", func(t *testing.T) { ConcurrentAppends(t, clients[0]) })
	step(t, "KeepExpiry", func(t *testing.T) { keepExpiry(t, clients[0]) })
	step(t, "VersionWithoutIf", func(t *testing.T) { versionWithoutIf(t, clients) })
	step(t, "Bounds", func(t *testing.T) { bounds(t, clients[0]) })
}

// model executes random requests on a few keys, and compares each result with an in-memory model.
func model(t *testing.T, clients []store.Records) {
	rng := rand.New(rand.NewPCG(1, 2))
	stored := make(map[string]wire.Record)
	var newest uint64
	for i := range 300 {
		s := clients[i%len(clients)]
		key := strconv.Itoa(rng.IntN(4))
		old, found := stored[key]
		c := wire.Condition{If: wire.If(rng.IntN(4))}
		if c.If == wire.IfVersion {
			c.Version = old.Version
			if rng.IntN(3) == 0 {
				c.Version += 1 + rng.Uint64N(3)
			}
		}
		var want error
		switch {
		case found:
			want = c.Check(old.Version)
		case c.If > wire.IfAbsent:
			want = wire.NotOK
		}
		switch rng.IntN(3) {
		case 0:
			r := wire.Record{Value: make([]byte, rng.IntN(5)), Flags: rng.Uint32()}
			if rng.IntN(2) == 0 {
				r.Timeout = time.Hour
			}
			version, err := s.Put(t.Context(), []byte(key), r, c)
			if err != want {
				t.Fatalf("request %d: Put on %+v of %+v: %v, want %v", i, c, old, err, want)
			}
			if err == nil {
				if version <= newest {
					t.Fatalf("request %d: got version %d, want more than %d", i, version, newest)
				}
				newest, r.Version = version, version
				stored[key] = r
			}
		case 1:
			if !found {
				want = wire.NotOK
			}
			if err := s.Erase(t.Context(), []byte(key), c); err != want {
				t.Fatalf("request %d: Erase on %+v of %+v: %v, want %v", i, c, old, err, want)
			}
			if want == nil {
				delete(stored, key)
			}
		case 2:
			if err := checkRecord(t.Context(), s, key, old, found); err != nil {
				t.Fatalf("request %d: %v", i, err)
			}
		}
	}
	if err := clients[0].Clear(t.Context()); err != nil {
		t.Fatal(err)
	}
	for key := range stored {
		if err := checkRecord(t.Context(), clients[len(clients)-1], key, wire.Record{}, false); err != nil {
			t.Errorf("after Clear: %v", err)
		}
	}
}

// slack is how much a record's reported TTL may exceed the TTL that it was stored with. A node computes the remaining
// TTL from its view of the cluster's clock. If that view lags, the result is too large.
const slack = 30 * time.Second

// checkRecord loads key twice, once with its value and once with only its metadata. It returns an error unless both
// results match want. If the parameter found is false, the key must not exist.
func checkRecord(ctx context.Context, s store.Records, key string, want wire.Record, found bool) error {
	for _, value := range []bool{true, false} {
		got, err := s.Load(ctx, []byte(key), value)
		if !found {
			if err != wire.NotOK {
				return fmt.Errorf("loading a missing record: got %+v, %v; want NotOK", got, err)
			}
			continue
		}
		if err != nil || !matchesRecord(got, want, value) {
			return fmt.Errorf("loading a record: got %+v, %v; want %+v", got, err, want)
		}
	}
	return nil
}

// matchesRecord reports whether got, the result of a read, has the version, flags, value and TTL of want. If withValue
// is false, got must have no value instead.
func matchesRecord(got, want wire.Record, withValue bool) bool {
	if !withValue {
		want.Value = nil
	}
	contentMatches := got.Flags == want.Flags && string(got.Value) == string(want.Value)
	return got.Version == want.Version && contentMatches && matchesTTL(got.Timeout, want.Timeout)
}

// matchesTTL reports whether left can be the remaining TTL of a record that was stored with the TTL stored.
func matchesTTL(left, stored time.Duration) bool {
	return (left > 0) == (stored > 0) && left <= stored+slack
}

// namespaces checks that a session and a record with the same name are independent, and that Clear keeps the session.
func namespaces(t *testing.T, s store.Records) {
	ctx, name := t.Context(), []byte("name")
	if _, err := s.Put(ctx, name, wire.Record{Value: []byte("record")}, wire.Condition{}); err != nil {
		t.Fatal(err)
	}
	if err := s.Have(ctx, name); err != wire.NotOK {
		t.Errorf("Have with a record's key: got %v, want NotOK", err)
	}
	if err := s.Add(ctx, name, []byte("session"), time.Hour); err != nil {
		t.Errorf("Add: %v", err)
	}
	if r, err := s.Load(ctx, name, true); string(r.Value) != "record" || err != nil {
		t.Errorf("Load: %q, %v", r.Value, err)
	}
	if err := s.Clear(ctx); err != nil {
		t.Error(err)
	}
	if data, err := s.Get(ctx, name); string(data) != "session" || err != nil {
		t.Errorf("Get after Clear: %q, %v", data, err)
	}
	if err := s.Remove(ctx, name); err != nil {
		t.Error(err)
	}
}

// sequences checks that a [store.Sequencer] gives a list of requests the same results as executing them one by one.
func sequences(t *testing.T, clients []store.Records) {
	rng, one := rand.New(rand.NewPCG(3, 4)), store.NewMemory(0)
	defer one.Close()
	// These arrays hold the record's current and previous version. In each, index 0 is for the store under test, and
	// index 1 for the in-memory store that it is compared with.
	var now, before [2]uint64
	for i := range 60 {
		s := optional.Of(clients[i%len(clients)]).Sequencer
		if s == nil {
			t.Log("the store does not implement Sequencer")
			return
		}
		rs := make([]*store.Request, 1+rng.IntN(20))
		for j := range rs {
			r := &store.Request{ID: []byte("together")}
			r.Op = []store.Op{store.Add, store.Remove, store.Put, store.Put, store.Put, store.Erase}[rng.IntN(6)]
			r.If.If = wire.If(rng.IntN(4))
			if r.If.If == wire.IfVersion {
				r.If.Version = now[0]
			}
			if r.Op == store.Add || r.Op == store.Put {
				r.Data, r.Timeout = make([]byte, 1+rng.IntN(20_000)), time.Hour
			}
			if rng.IntN(20) == 0 {
				r.ID = make([]byte, wire.MaxKey+1)
			}
			rs[j] = r
		}
		for rest := rs; len(rest) > 0; {
			results := s.Change(t.Context(), rest)
			if len(results) == 0 || len(results) > len(rest) {
				t.Fatalf("got %d results for %d requests", len(results), len(rest))
			}
			for j, got := range results {
				r := *rest[j]
				switch {
				case r.If.If != wire.IfVersion:
				case r.If.Version == now[0]:
					r.If.Version = now[1]
				case r.If.Version == before[0]:
					r.If.Version = before[1]
				}
				want := store.Do(t.Context(), one, &r)
				isSameOutcome := got.Err == want.Err && (got.Version > 0) == (want.Version > 0)
				isOldVersion := got.Version > 0 && got.Version <= now[0]
				if !isSameOutcome || isOldVersion {
					t.Fatalf("%+v: version %d after %d, %v, want %v", r.If, got.Version, now[0], got.Err, want.Err)
				}
				if got.Version > 0 {
					before, now = now, [2]uint64{got.Version, want.Version}
				}
			}
			rest = rest[len(results):]
		}
	}
}

// update checks that store.Update loses no increments when several goroutines update one counter concurrently.
func update(t *testing.T, clients []store.Records) {
	const callers, steps = 4, 25
	key := []byte("counter")
	var wg sync.WaitGroup
	for i := range callers {
		wg.Go(func() {
			for range steps {
				_, err := store.Update(t.Context(), clients[i%len(clients)], key, increment)
				if err != nil {
					t.Error(err)
				}
			}
		})
	}
	wg.Wait()
	r, err := clients[0].Load(t.Context(), key, true)
	if string(r.Value) != strconv.Itoa(callers*steps) {
		t.Errorf("counter = %q, %v; want %d", r.Value, err, callers*steps)
	}
	// Updates must not extend the TTL: a record that is updated repeatedly still expires on time.
	first := wire.Record{Value: []byte("0"), Timeout: time.Second / 4}
	_, err = clients[0].Put(t.Context(), key, first, wire.Condition{})
	if err != nil {
		t.Fatal(err)
	}
	for began := time.Now(); ; {
		version, err := store.Update(t.Context(), clients[0], key, func(old *wire.Record) (*wire.Record, error) {
			if old == nil {
				return nil, nil
			}
			next := *old
			next.Value = append(next.Value[:len(next.Value):len(next.Value)], 'x')
			return &next, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if version == 0 {
			break
		}
		if time.Since(began) > testutil.Timeout {
			t.Fatal("a repeatedly updated record never expired")
		}
		time.Sleep(700 * time.Microsecond) // A fake clock advances only while the test waits.
	}
	gone := func(*wire.Record) (*wire.Record, error) { return nil, nil }
	for range 2 {
		if _, err := store.Update(t.Context(), clients[0], key, gone); err != nil {
			t.Error(err)
		}
	}
	if _, err := clients[0].Load(t.Context(), key, false); err != wire.NotOK {
		t.Errorf("Load after Update deleted the record: %v", err)
	}
}

// ConcurrentAppends checks that an update which appends to a value does not overwrite the bytes that another update of
// the same version has appended.
func ConcurrentAppends(t *testing.T, s store.Records) {
	key := []byte("cart")
	_, err := s.Put(t.Context(), key, wire.Record{Value: []byte("a")}, wire.Condition{})
	testutil.OK(t, err)
	errAbandoned := errors.New("abandoned")
	_, err = store.Update(t.Context(), s, key, func(first *wire.Record) (*wire.Record, error) {
		first.Value = append(first.Value, 'b')
		_, err := store.Update(t.Context(), s, key, func(second *wire.Record) (*wire.Record, error) {
			second.Value = append(second.Value, 'c')
			return nil, errAbandoned
		})
		if err != errAbandoned {
			t.Errorf("the second update: got %v, want its own error", err)
		}
		return first, nil
	})
	testutil.OK(t, err)
	if r, err := s.Load(t.Context(), key, true); string(r.Value) != "ab" {
		t.Errorf("got %q, %v; want ab", r.Value, err)
	}
	testutil.OK(t, s.Erase(t.Context(), key, wire.Condition{}))
}

func increment(old *wire.Record) (*wire.Record, error) {
	n := 0
	if old != nil {
		n, _ = strconv.Atoi(string(old.Value))
	}
	return &wire.Record{Value: strconv.AppendInt(nil, int64(n+1), 10)}, nil
}

// keepExpiry checks that a Put with KeepExpiry keeps the record's expiry time and ignores the TTL in the request.
func keepExpiry(t *testing.T, s store.Records) {
	ctx, key := t.Context(), []byte("kept")
	for _, was := range []time.Duration{0, time.Minute, 30 * 24 * time.Hour} {
		for _, requested := range []time.Duration{0, time.Millisecond, 3 * 24 * time.Hour} {
			if _, err := s.Put(ctx, key, wire.Record{Timeout: was}, wire.Condition{}); err != nil {
				t.Fatal(err)
			}
			next := wire.Record{Value: []byte("next"), Timeout: requested, KeepExpiry: true}
			if _, err := s.Put(ctx, key, next, wire.Condition{If: wire.IfPresent}); err != nil {
				t.Errorf("Put with KeepExpiry and TTL %v on a record with TTL %v: %v", requested, was, err)
			}
			r, err := s.Load(ctx, key, true)
			if err != nil || string(r.Value) != "next" || r.Timeout > was+slack || r.Timeout < was-was/2 {
				t.Errorf("after Put with KeepExpiry and TTL %v: want TTL near %v, got %v, error %v",
					requested, was, r.Timeout, err)
			}
		}
	}
	if err := s.Erase(ctx, key, wire.Condition{}); err != nil {
		t.Error(err)
	}
}

// versionWithoutIf checks that a write is refused if its condition has a version, but does not ask for a comparison.
func versionWithoutIf(t *testing.T, clients []store.Records) {
	ctx, key := t.Context(), []byte("version without If")
	version, err := clients[0].Put(ctx, key, wire.Record{}, wire.Condition{})
	if err != nil {
		t.Fatal(err)
	}
	mistaken := wire.Condition{Version: version + 1}
	for i, s := range clients {
		if _, err := s.Put(ctx, key, wire.Record{}, mistaken); err != wire.Corrupt {
			t.Errorf("client %d: Put returned %v, want %v", i, err, wire.Corrupt)
		}
		if err := s.Erase(ctx, key, mistaken); err != wire.Corrupt {
			t.Errorf("client %d: Erase returned %v, want %v", i, err, wire.Corrupt)
		}
		k, ok := s.(store.Keyspace)
		if !ok {
			continue
		}
		for _, key := range [][]byte{key, nil} { // An empty key makes the request wide.
			if _, err := k.Commit(ctx, []wire.Part{{Do: wire.DoErase, Key: key, If: mistaken}}); err != wire.Corrupt {
				t.Errorf("client %d: Commit returned %v, want %v", i, err, wire.Corrupt)
			}
		}
	}
	if err := clients[0].Erase(ctx, key, wire.Condition{If: wire.IfVersion, Version: version}); err != nil {
		t.Errorf("a refused write has changed the record: %v", err)
	}
}

// bounds checks that the store accepts the longest key with the largest value, and that a record with a TTL of 1 ms
// expires.
func bounds(t *testing.T, s store.Records) {
	ctx := t.Context()
	key := make([]byte, wire.MaxKey)
	want := patternValue(wire.MaxValue)
	if _, err := s.Put(ctx, key, wire.Record{Value: want}, wire.Condition{}); err != nil {
		t.Fatal(err)
	}
	if r, err := s.Load(ctx, key, true); string(r.Value) != string(want) || err != nil {
		t.Errorf("stored %d bytes, but Load returned %d different bytes, error %v", len(want), len(r.Value), err)
	}
	if _, err := s.Put(ctx, key, wire.Record{Timeout: time.Millisecond}, wire.Condition{}); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the record has expired", func() bool {
		_, err := s.Load(ctx, key, false)
		if err != nil && err != wire.NotOK {
			t.Fatal(err)
		}
		return err == wire.NotOK
	})
}
