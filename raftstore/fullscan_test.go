package raftstore

import (
	"context"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/scanorder"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// TestFullScansTakeTurns checks that a running scan of a whole database delays only other such scans of that database,
// and those only until their deadline.
func TestFullScansTakeTurns(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := openStandalone(t)
		scan := func(db uint8, count int) error {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			_, _, err := s.Scan(ctx, db, 0, count, nil)
			return err
		}
		s.fullScans[1].Lock()
		testutil.OK(t, scan(1, 100))
		testutil.OK(t, scan(2, scanorder.All))
		if err := scan(1, scanorder.All); err != wire.Disconnected {
			t.Errorf("a second full scan: got %v, want Disconnected", err)
		}
		s.fullScans[1].Unlock()
		for range 2 {
			testutil.OK(t, scan(1, scanorder.All))
		}
	})
}
