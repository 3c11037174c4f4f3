package keyspace_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A refusingStore refuses every read that includes the key "0".
type refusingStore struct{ *countingStore }

func (s refusingStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	records, err := s.countingStore.Read(ctx, names, how)
	if slices.Contains(names, name("0")) {
		return nil, wire.Denied
	}
	return records, err
}

// TestConcurrentLoads checks that loads share reads, and that a refused load fails no other load. Which loads share a
// read depends on the scheduler, so the test has many rounds.
func TestConcurrentLoads(t *testing.T) {
	const rounds, clients = 50, 32
	for first, kind := range []string{"one is refused", "all succeed"} {
		t.Run(kind, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, s := newEngine(t)
				e := keyspace.New(refusingStore{s}, 64<<20, nil)
				for round := range rounds {
					var loads sync.WaitGroup
					for i := range clients {
						put(t, s.Keyspace, strconv.Itoa(first+i), strconv.Itoa(round*clients+i))
					}
					for i := range clients {
						loads.Go(func() {
							r, err := e.Load(t.Context(), nil, name(strconv.Itoa(first+i)))
							if refused := first+i == 0; refused != (err == wire.Denied) ||
								!refused && string(r.Value) != strconv.Itoa(round*clients+i) {
								t.Errorf("round %d, client %d: got %q, %v", round, i, r.Value, err)
							}
						})
					}
					loads.Wait()
				}
				if n := s.reads.Load(); first > 0 && n >= rounds*clients {
					t.Errorf("%d loads took %d reads", rounds*clients, n)
				}
			})
		})
	}
}
