package keyspace_test

import (
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/engine/keyspace"
	"github.com/distcache/distcache/wire"
)

// TestBatchDoesNotLowerTheReadLimit runs transactions with a shared key, which exceed the limit on reads only together.
func TestBatchDoesNotLowerTheReadLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, s := newEngine(t)
		var txns []*keyspace.Txn
		for _, mebibytes := range []int{0, 5, 30} {
			keys := names("shared")
			for i := range mebibytes {
				key := fmt.Sprint(mebibytes, ".", i)
				put(t, s.Keyspace, key, strings.Repeat("x", 1<<20))
				keys = append(keys, name(key))
			}
			txns = append(txns, &keyspace.Txn{Writes: true, Names: keys, Run: func(tx *keyspace.Tx) error {
				for _, n := range keys {
					if _, err := tx.Get(n); err != nil {
						return err
					}
				}
				return tx.Put(keys[0], &wire.Record{})
			}})
		}
		var wg sync.WaitGroup
		for i, txn := range txns {
			wg.Go(func() {
				if err := e.Do(t.Context(), txn); err != nil {
					t.Errorf("transaction %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
		wg.Wait()
	})
}
