package sealer_test

import (
	"bytes"
	"testing"

	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
)

func TestLimitIsRestoredWithoutItsRing(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var backup bytes.Buffer
		testutil.OK(t, loseKeyOfLimit(t, withoutKey).Backup(t.Context(), &backup))
		n := testcluster.Start(t, 1).Leader()
		_, err := n.Restore(t.Context(), &backup, false)
		testutil.OK(t, err)
		expectLimit(t, n)
	})
}
