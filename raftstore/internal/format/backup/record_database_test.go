package backup

import (
	"testing"

	"github.com/distcache/distcache/internal/data/dblimit"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/protocol/internalkey"
)

func TestRecordDatabase(t *testing.T) {
	const none = -1
	limit := dblimit.Limit{MaxKeys: 1}
	for name, c := range map[string]struct {
		record Record
		want   int
	}{
		"session":         {Record{ID: []byte("id")}, none},
		"key":             {Record{State: true, DB: 63, ID: []byte("k")}, 63},
		"page":            {Record{State: true, DB: codec.PageDB(5), ID: make([]byte, codec.PageKeySize)}, 5},
		"limit":           {Record{State: true, ID: limit.Key(2)}, 2},
		"invalid limit":   {Record{State: true, ID: limit.Key(64)}, none},
		"internal record": {Record{State: true, ID: []byte(internalkey.Access)}, none},
	} {
		if db, ok := c.record.Database(); ok != (c.want != none) || ok && db != c.want {
			t.Errorf("%s: got %d, %t, want %d", name, db, ok, c.want)
		}
	}
}
