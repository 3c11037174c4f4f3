package main

import (
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestWarnsOfEvictions checks that a warning is logged when evictions start, and once per hour while they continue.
func TestWarnsOfEvictions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var evicted atomic.Uint64
		log := new(testutil.Buffer)
		go watchEvictions(t.Context(), evicted.Load, 100, slog.New(slog.NewTextHandler(log, nil)))
		is := func(after time.Duration, more uint64, warnings int, last string) {
			t.Helper()
			for end := time.Now().Add(after); time.Now().Before(end); time.Sleep(evictionPollInterval) {
				evicted.Add(more)
			}
			synctest.Wait()
			if n := strings.Count(log.String(), "limit=100"); n != warnings || !strings.Contains(log.String(), last) {
				t.Errorf("%d warnings, want %d and %q:\n%s", n, warnings, last, log)
			}
		}
		synctest.Sleep(evictionPollInterval / 2) // offset the test's updates from the polls of the eviction counter
		is(time.Minute, 0, 0, "")
		is(time.Minute, 2, 1, "evicted=2")
		is(58*time.Minute, 2, 1, "")
		is(2*time.Minute, 2, 2, "evicted=7200")
		is(3*time.Hour, 0, 2, "")
		is(time.Minute, 1, 3, "evicted=119")
	})
}
