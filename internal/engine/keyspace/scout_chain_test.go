package keyspace_test

import (
	"fmt"
	"strconv"
	"testing"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestScoutingAlongAChain follows a chain of records, each of which names the next. Every scouting run finds the chain
// broken. The client must not get that error, and the number of runs must stay logarithmic.
func TestScoutingAlongAChain(t *testing.T) {
	const length, maxRuns = 1000, 6
	e, s := newInterceptedEngine(t)
	for i := range length {
		put(t, s, strconv.Itoa(i), strconv.Itoa(i+1))
	}
	runs := 0
	testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Run: func(tx *keyspace.Tx) error {
		runs++
		for key := "0"; key != strconv.Itoa(length); {
			r, err := tx.Get(name(key))
			if err != nil {
				return err
			}
			if r == nil {
				return fmt.Errorf("the chain is broken at %s", key)
			}
			key = string(r.Value)
		}
		return nil
	}}))
	if runs < 2 || runs > maxRuns {
		t.Errorf("the transaction ran %d times, want 2 to %d", runs, maxRuns)
	}
}
