package keyspace_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/internal/test/testsite"
	"github.com/distcache/distcache/internal/test/testutil"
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

// A virtualStore has a record that, like a node's virtual records, exists only for a read of nothing else.
type virtualStore struct{ *countingStore }

func (s virtualStore) Read(_ context.Context, names []store.Name, _ store.How) ([]wire.Record, error) {
	time.Sleep(time.Millisecond)
	records := make([]wire.Record, len(names))
	if len(names) == 1 {
		records[0].Version = 1
	}
	return records, nil
}

func TestVirtualRecordsAreReadAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newEngine(t)
		e := keyspace.New(virtualStore{s}, 64<<20, nil)
		var loads sync.WaitGroup
		var missed atomic.Int64
		for range 200 {
			loads.Go(func() {
				if r, _ := e.Load(t.Context(), nil, store.Name{Key: virtualkey.NoEviction}); r.Version == 0 {
					missed.Add(1)
				}
			})
		}
		if loads.Wait(); missed.Load() > 0 {
			t.Errorf("%d loads have missed the record", missed.Load())
		}
	})
}

// TestCheckedReadsMergeAcrossDatabases checks that the reads of clients whose rights have been checked share a request
// whatever their databases, and that a client without the right never joins that request.
func TestCheckedReadsMergeAcrossDatabases(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		node := testsite.StartWithRules(t, 1).Leader()
		e, s := newEngine(t)
		databases := map[string]uint8{"shop": 1, "blog": 3}
		for application, db := range databases {
			part := codec.StringPart(db, []byte("k"), wire.Record{Value: []byte(application)})
			_, err := s.Keyspace.Commit(t.Context(), []wire.Part{part})
			testutil.OK(t, err)
		}
		send := e.OpenMergedRead(t.Context(), node.AccessGuard().Relayed("root", "client"), name("first"))
		var loads sync.WaitGroup
		for application := range databases {
			for owner, db := range databases {
				loads.Go(func() {
					client := node.AccessGuard().Relayed(application, "client")
					r, err := e.Load(t.Context(), client, store.Name{DB: db, Key: "k"})
					isOwn := owner == application
					if isOwn && string(r.Value) != owner || !isOwn && (err != wire.Denied || r.Value != nil) {
						t.Errorf("%s in the database of %s: got %q, %v", application, owner, r.Value, err)
					}
				})
			}
		}
		synctest.Wait()
		send()
		if loads.Wait(); s.reads.Load() != 1 {
			t.Errorf("got %d reads, want 1", s.reads.Load())
		}
	})
}
