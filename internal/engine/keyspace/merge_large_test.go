package keyspace_test

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestLargeValueIsReadAlone loads a large value twice while a merged read is open. The first load joins that read, and
// must read again because the store omits the value. The second load knows the value's size, and must not join.
func TestLargeValueIsReadAlone(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		const size = budget.Allowance + 1
		e, s := newInterceptedEngine(t)
		put(t, s, "large", strings.Repeat("x", size))
		var namesPerRead []int
		s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
			namesPerRead = append(namesPerRead, len(names))
			records, err := s.Wide.Read(ctx, names, how)
			if len(records) > 1 {
				records[1].Value, records[1].LeftOut = nil, true
			}
			return records, err
		}
		for i, want := range [][]int{{2, 1}, {1}} {
			namesPerRead = nil
			send := e.OpenMergedRead(t.Context(), nil, name("other"))
			var load sync.WaitGroup
			load.Go(func() {
				if r, err := e.Load(t.Context(), nil, name("large")); err != nil || len(r.Value) != size {
					t.Errorf("load %d: got %d bytes and the error %v, want %d bytes", i, len(r.Value), err, size)
				}
			})
			synctest.Wait()
			send()
			load.Wait()
			if !slices.Equal(namesPerRead, want) {
				t.Errorf("load %d: the reads had %v names, want %v", i, namesPerRead, want)
			}
		}
	})
}
