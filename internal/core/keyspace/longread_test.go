package keyspace_test

import (
	"context"
	"strconv"
	"testing"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestLongReadIsAtomic reads more than wire.MaxParts records, while another client rewrites the first and the last
// record between the store's reads.
func TestLongReadIsAtomic(t *testing.T) {
	for title, c := range map[string]struct {
		wide   bool
		writes int
	}{
		"one wide read, which no writer can starve": {true, 1000},
		"several reads, which are validated":        {false, 3},
	} {
		t.Run(title, func(t *testing.T) {
			e, s := newInterceptedEngine(t)
			if !c.wide {
				s.checkWide = func(context.Context) error { return wire.UnknownRequest }
			}
			all := make([]store.Name, 2*wire.MaxParts)
			for i := range all {
				all[i] = name(strconv.Itoa(10_000 + i))
			}
			first, last := all[0].Key, all[len(all)-1].Key
			reads := 0
			s.read = func(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
				if reads++; reads <= c.writes {
					put(t, s.Wide, first, strconv.Itoa(reads))
					put(t, s.Wide, last, strconv.Itoa(reads))
				}
				return s.Wide.Read(ctx, names, how)
			}
			values := make(map[string]string)
			testutil.OK(t, e.Do(t.Context(), &keyspace.Txn{Names: all, Run: func(tx *keyspace.Tx) (err error) {
				for i := 0; i < len(all) && err == nil; i++ {
					values[all[i].Key], err = get(tx, all[i].Key)
				}
				return err
			}}))
			if values[first] != values[last] {
				t.Errorf("got the values %s and %s, which never existed together", values[first], values[last])
			}
			if c.wide && reads != 1 {
				t.Errorf("got %d reads, want 1", reads)
			}
		})
	}
}
