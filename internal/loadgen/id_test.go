package loadgen

import (
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestIsID(t *testing.T) {
	c, err := NewCorpus(1, 1, 1)
	testutil.OK(t, err)
	id := c.ID(nil, 7)
	if !IsID(string(id)) || IsID(string(id[:4])) {
		t.Error("IsID must accept the whole ID, and no part of it")
	}
	for i := range id {
		id[i]++
		if IsID(string(id)) {
			t.Errorf("IsID ignores byte %d", i)
		}
		id[i]--
	}
}
