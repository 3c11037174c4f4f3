package keyspace_test

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
)

// TestWrongGuessIsRetried checks that the engine stops reading keys whose names resemble keys that were always absent.
// It must still find such a key if it exists, whether or not the wrong guess leads to a write.
func TestWrongGuessIsRetried(t *testing.T) {
	for _, writes := range []bool{true, false} {
		_, c := newEngine(t)
		s := &recordingStore{countingStore: c}
		e := keyspace.New(s, 64<<20, nil)
		probe := func(job int, writes bool) (found bool, runs int) {
			s.modes = nil
			testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Writes: true, Run: func(tx *keyspace.Tx) error {
				r, err := tx.Get(name(fmt.Sprintf("job:%d:parent", job)))
				if found, runs = r != nil, runs+1; err != nil || !writes {
					return err
				}
				return tx.Put(name("done"), &wire.Record{Value: []byte("1")})
			}}))
			return found, runs
		}
		for job := range 40 {
			probe(job, true)
		}
		if len(s.modes) > 0 {
			t.Errorf("reads %v, want none", s.modes)
		}
		for i, wantRuns := range []int{2, 1} { // The wrong guess ends the guessing.
			put(t, c, fmt.Sprintf("job:%d:parent", 50+i), "1")
			if found, runs := probe(50+i, writes); !found || runs != wantRuns {
				t.Errorf("writes %v, job %d: found %v in %d runs, want true in %d", writes, i, found, runs, wantRuns)
			}
		}
	}
}
