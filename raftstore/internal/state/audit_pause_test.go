package state

import (
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestSlowBatchCausesNoLongPause checks that a scan continues soon after a batch that has waited for the disk.
func TestSlowBatchCausesNoLongPause(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		const diskWait = time.Minute
		r, w := io.Pipe()
		go func() {
			time.Sleep(diskWait)
			progress := scanProgress{reports: w}
			w.CloseWithError(progress.report())
		}()
		began := time.Now()
		_, err := followScan(t.Context(), r, new(atomic.Uint64))
		testutil.OK(t, err)
		if pause := time.Since(began) - diskWait; pause != maxScanPause { // on the fake clock
			t.Errorf("the scan has paused for %v, want %v", pause, maxScanPause)
		}
	})
}
