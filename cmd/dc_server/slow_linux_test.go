package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestSlowDiskHandsOver checks that a leader whose disk becomes slow, but still works, transfers leadership to a node
// with a faster disk.
func TestSlowDiskHandsOver(t *testing.T) {
	testutil.Large(t)
	t.Parallel()
	ctx := testContext(t)
	cfg := processConfig(t)
	disk, slow := testutil.SlowDisk(t, 200<<20, 400*time.Millisecond)
	placeOnDisk(t, cfg, disk, "n1")
	servers := newCluster(t, ctx, cfg, 3, "-timeout", longTimeout, "-slow-disk", "200ms", "-heartbeat", "10s")
	a := servers[0].Admin()
	defer a.Close()
	testutil.OK(t, a.Transfer(ctx, "n1"))
	c := connect(t, servers[1])
	added := 0
	leader := func() string {
		t.Helper()
		added++
		testutil.OK(t, retryDisconnected(func() error {
			return c.Add(ctx, fmt.Append(nil, added), []byte("hello"), time.Hour)
		}))
		st, err := servers[1].Status(ctx)
		testutil.OK(t, err)
		return st.Leader
	}
	slow.Store(true)
	testutil.Until(t, func() error {
		if got := leader(); got == "n1" || got == "" {
			return fmt.Errorf("the leader is %q", got)
		}
		return nil
	})
	if log := servers[0].Log(); !strings.Contains(log, "the disk is slow") ||
		!strings.Contains(log, "transferring leadership") {
		t.Error("the log does not say why")
	}
}
