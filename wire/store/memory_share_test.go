package store_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestMemoryEvictsFromTheLargestDatabase(t *testing.T) {
	m := store.NewMemory(100)
	defer m.Close()
	for i := range 200 {
		key := fmt.Append(nil, i)
		page := wire.Part{Do: wire.DoStore, DB: 3, Key: key, Record: wire.Record{Timeout: 24 * time.Hour}}
		_, err := m.Commit(t.Context(), []wire.Part{page})
		testutil.OK(t, err)
		if i%10 == 0 {
			testutil.OK(t, m.Add(t.Context(), key, key, time.Hour))
			_, err := m.Put(t.Context(), key, wire.Record{Timeout: time.Hour}, wire.Condition{})
			testutil.OK(t, err)
		}
	}
	counts, err := m.Count(t.Context())
	if err != nil || counts[0].Records != 20 || counts[3].Records != 70 || m.Len() != 100 {
		t.Errorf("got %d logins and %d pages among %d items, %v; want 20 and 70 among 100", counts[0].Records,
			counts[3].Records, m.Len(), err)
	}
}
