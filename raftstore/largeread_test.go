package raftstore_test

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestLargeValuesAreReadLocally checks that a follower reading through the leader uses its own copy of a large value.
// The leader only confirms that the copy is current.
func TestLargeValuesAreReadLocally(t *testing.T) {
	testutil.Bubble(t, testLargeValuesAreReadLocally)
}

func testLargeValuesAreReadLocally(t *testing.T) {
	c := testcluster.Start(t, 3)
	c.Newest()
	follower, key := c.Followers()[0], []byte("k")
	for i := range 100 {
		value := bytes.Repeat([]byte{byte(i)}, 20_000)
		_, err := c.Leader().Put(t.Context(), key, wire.Record{Value: value}, wire.Condition{})
		testutil.OK(t, err)
		values, _, err := follower.ReadFromLeader(t.Context(), key)
		testutil.OK(t, err)
		for _, v := range values {
			if !bytes.Equal(v, value) {
				t.Fatalf("write %d is not visible: got %d bytes, starting with %d", i, len(v), v[0])
			}
		}
	}
	testcluster.Eventually(t, func() error {
		_, own, err := follower.ReadFromLeader(t.Context(), key)
		if !own {
			err = errors.Join(err, fmt.Errorf("the value came from the leader"))
		}
		return err
	})
}
