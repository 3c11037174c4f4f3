package store_test

import (
	"context"
	"errors"
	"testing"

	"github.com/distcache/distcache/internal/data/collection"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/storetest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// overtaken is a store that commits parts just before the first read of a page.
type overtaken struct {
	*store.Memory
	parts []wire.Part
}

func (s *overtaken) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	if parts := s.parts; parts != nil && codec.IsPageDB(names[0].DB) {
		s.parts = nil
		if _, err := s.Commit(ctx, parts); err != nil {
			return nil, err
		}
	}
	return s.Memory.Read(ctx, names, how)
}

func TestReadFlat(t *testing.T) {
	first, second := storetest.NewTree(0, 1, 100), storetest.NewTree(0, 2, 200)
	for name, c := range map[string]struct {
		meanwhile []wire.Part
		size      int
		err       error
	}{
		"replaced": {second.Parts("k"), 1 + 200*100, nil},
		"deleted":  {[]wire.Part{{Do: wire.DoErase, Key: []byte("k")}}, 0, nil},
		"page lost": {[]wire.Part{{Do: wire.DoErase, DB: codec.PageDB(0), Key: first.Pages[0].Key}}, 0,
			collection.ErrMissingPage},
		"too large": {storetest.NewTree(0, 3, wire.MaxLongValue/100+1).Parts("k"), 0, wire.DataRange},
	} {
		s := &overtaken{store.NewMemory(0), c.meanwhile}
		defer s.Close()
		_, err := s.Commit(t.Context(), first.Parts("k"))
		testutil.OK(t, err)
		records, err := store.ReadFlat(t.Context(), s, []store.Name{{Key: "k"}}, store.Values)
		if !errors.Is(err, c.err) || err == nil && len(records[0].Value) != c.size {
			t.Errorf("%s: got %d records, %v; want a value of %d bytes, %v", name, len(records), err, c.size, c.err)
		}
	}
}
