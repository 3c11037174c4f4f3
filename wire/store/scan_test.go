package store_test

import (
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/data/scanorder"
	"github.com/distcache/distcache/internal/protocol/framing"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestScanAllFitsIntoOneResponse(t *testing.T) {
	m := store.NewMemory(0)
	defer m.Close()
	keys := scanorder.MaxBytes/wire.MaxKey + 1000
	for i := range keys {
		_, err := m.Put(t.Context(), fmt.Appendf(nil, "%0*d", wire.MaxKey, i), wire.Record{}, wire.Condition{})
		testutil.OK(t, err)
	}
	first, next, err := m.Scan(t.Context(), 0, 0, scanorder.All, nil)
	if err != nil || next == 0 || len(first)*(2+wire.MaxKey) > framing.MaxLaterPayload {
		t.Fatalf("the first step returned %d keys, cursor %d, error %v", len(first), next, err)
	}
	rest, next, err := m.Scan(t.Context(), 0, next, scanorder.All, nil)
	if err != nil || next != 0 || len(first)+len(rest) != keys {
		t.Errorf("two steps returned %d of %d keys, cursor %d, error %v", len(first)+len(rest), keys, next, err)
	}
}
