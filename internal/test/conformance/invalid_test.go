package conformance

import (
	"errors"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestInvalidPartsAreRefused checks that a program need not validate the parts of a commit.
func TestInvalidPartsAreRefused(t *testing.T) {
	forEachStore(t, func(t *testing.T, s backend) {
		key := []byte("k")
		for name, c := range map[string]struct {
			part wire.Part
			want error
		}{
			"database": {wire.Part{Do: wire.DoStore, DB: 200, Key: key}, wire.Corrupt},
			"action":   {wire.Part{Do: 200, Key: key}, wire.Corrupt},
			"long key": {wire.Part{Do: wire.DoStore, Key: make([]byte, wire.MaxWideKey+1)}, wire.IDRange},
			"timeout": {wire.Part{Do: wire.DoStore, Key: key, Record: wire.Record{Timeout: -time.Second}},
				wire.TimeoutRange},
		} {
			_, err := s.Commit(t.Context(), []wire.Part{{Do: wire.DoStore, Key: []byte("valid")}, c.part})
			if !errors.Is(err, c.want) {
				t.Errorf("%s: got %v, want %v", name, err, c.want)
			}
		}
		found, err := s.Read(t.Context(), []store.Name{{Key: "valid"}}, 0)
		testutil.OK(t, err)
		if found[0].Version != 0 {
			t.Error("a refused commit has stored its valid part")
		}
	})
}

func TestInvalidDatabaseIsRefused(t *testing.T) {
	forEachStore(t, func(t *testing.T, s backend) {
		for _, db := range []uint8{200, 255} {
			_, err := s.Read(t.Context(), []store.Name{{DB: db, Key: "k"}}, store.Values)
			if !errors.Is(err, wire.IDRange) {
				t.Errorf("Read in database %d: got %v, want IDRange", db, err)
			}
			if _, _, err := s.Scan(t.Context(), db, 0, 10, nil); !errors.Is(err, wire.IDRange) {
				t.Errorf("Scan of database %d: got %v, want IDRange", db, err)
			}
		}
	})
}
