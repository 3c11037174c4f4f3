package lincheck

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A faulty store wraps a Keyspace, and lets a test tamper with its reads and commits.
type faulty struct {
	store.Keyspace
	read   func([]wire.Record)
	commit func([]wire.Part) []wire.Part
}

func (f faulty) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, err := f.Keyspace.Read(ctx, names, how)
	if f.read != nil && err == nil {
		f.read(records)
	}
	return records, err
}

func (f faulty) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if f.commit != nil {
		parts = f.commit(parts)
	}
	return f.Keyspace.Commit(ctx, parts)
}

// TestAccounts checks that Accounts passes a correct store and detects partial commits, stale reads and ignored
// conditions.
func TestAccounts(t *testing.T) {
	for name, f := range map[string]faulty{
		"correct": {},
		"partial commit": {commit: func(parts []wire.Part) []wire.Part {
			if len(parts) == 3 {
				return parts[:2]
			}
			return parts
		}},
		"stale read": {read: oldRead()},
		"no conditions": {commit: func(parts []wire.Part) []wire.Part {
			for i := range parts {
				parts[i].If = wire.Condition{}
			}
			runtime.Gosched() // let other clients commit based on outdated reads
			return parts
		}},
	} {
		t.Run(name, func(t *testing.T) {
			f.Keyspace = store.NewMemory(0)
			a := &Accounts{DB: 1}
			var found atomic.Pointer[error]
			var wg sync.WaitGroup
			for i := range uint64(4) {
				rng := rand.New(rand.NewPCG(1, i))
				wg.Go(func() {
					for n := 0; n < 2000 && found.Load() == nil; n++ {
						err := cmp.Or(a.Move(t.Context(), f, rng), a.CheckSum(t.Context(), f))
						if errors.Is(err, ErrAccounts) {
							found.Store(&err)
						}
					}
				})
			}
			wg.Wait()
			if err := found.Load(); (err != nil) != (name != "correct") {
				t.Errorf("violation detected: %v, want %v", err != nil, name != "correct")
				if err != nil {
					t.Log(*err)
				}
			}
			if a.last == 0 {
				t.Error("no transfer succeeded")
			}
		})
	}
}

// oldRead returns a hook that injects stale reads. The hook saves the result of the first read of all accounts, and
// substitutes it for the result of each later one.
func oldRead() func([]wire.Record) {
	var mu sync.Mutex
	var before []wire.Record
	return func(records []wire.Record) {
		mu.Lock()
		defer mu.Unlock()
		if len(records) <= 3 || records[0].Version == 0 {
			return
		}
		if before == nil {
			before = slices.Clone(records)
		}
		copy(records, before)
	}
}
