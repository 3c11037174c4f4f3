package loadgen

import (
	"bytes"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestCorpus(t *testing.T) {
	c, err := NewCorpus(5, 9, 9)
	testutil.OK(t, err)
	ids, sizes := map[string]bool{}, map[int]bool{}
	for n := range uint64(2000) {
		ids[string(c.ID(nil, n))] = true
		sizes[len(c.Data(n))] = true
		if !bytes.Equal(c.Data(n), c.Data(n)) {
			t.Error("data is not deterministic")
		}
	}
	if len(ids) != 2000 || len(sizes) != 5 || !sizes[5] || !sizes[9] {
		t.Errorf("got %d IDs and sizes %v, want 2000 IDs and sizes 5 to 9", len(ids), sizes)
	}
	other, _ := NewCorpus(5, 9, 9)
	if bytes.Equal(c.ID(nil, 1), other.ID(nil, 1)) {
		t.Error("two corpora have the same ids")
	}
}
