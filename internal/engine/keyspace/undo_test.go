package keyspace_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"testing"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestMarks checks a transaction against a map while it randomly writes records and opens, keeps and rolls back nested
// savepoints.
func TestMarks(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		e, _ := newEngine(t)
		err := e.Do(t.Context(), &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) error {
			now := make(map[string]string)
			var marks []int
			var then []map[string]string // the expected records at each open savepoint
			for i := range 200 {
				key, last := fmt.Sprint("k", r.IntN(4)), len(marks)-1
				switch n := r.IntN(12); {
				case n < 2 && last < 3:
					marks, then = append(marks, tx.Mark()), append(then, maps.Clone(now))
				case n < 4 && last >= 0:
					if n == 2 {
						tx.Keep()
					} else {
						tx.Undo(marks[last])
						now = then[last]
					}
					marks, then = marks[:last], then[:last]
				case n == 4:
					delete(now, key)
					testutil.OK(t, tx.Put(name(key), nil))
				case n == 5 && r.IntN(4) == 0:
					clear(now)
					tx.Empty(1)
				default:
					now[key] = fmt.Sprint(i)
					testutil.OK(t, tx.Put(name(key), &wire.Record{Value: []byte(now[key])}))
				}
				for _, key := range []string{"k0", "k1", "k2", "k3"} {
					want, has := now[key]
					if !has {
						want = "none"
					}
					if got, err := get(tx, key); got != want || err != nil {
						t.Fatalf("seed %d, step %d: %s is %s, %v instead of %s", seed, i, key, got, err, want)
					}
				}
			}
			return nil
		}})
		testutil.OK(t, err)
	}
}

// TestManyChanges checks that a transaction does not retain the intermediate values when it rewrites a large record
// thousands of times, as it does when filling a list.
func TestManyChanges(t *testing.T) {
	e, _ := newEngine(t)
	testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) error {
		tx.Mark()
		for range 2000 {
			tx.Mark()
			testutil.OK(t, tx.Put(name("k"), &wire.Record{Value: make([]byte, 100<<10)}))
			tx.Keep()
		}
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		if m.HeapAlloc > 100<<20 {
			t.Errorf("%d MiB are in use", m.HeapAlloc>>20)
		}
		return nil
	}}))
}
