package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/internal/data/dblimit"
)

const (
	evictionPollInterval = time.Second // evictionPollInterval is how often the eviction counter is read.
	evictionWarnInterval = time.Hour   // evictionWarnInterval is the minimum time between two eviction warnings.
)

// watchEvictions logs a warning when the store starts to evict entries, and repeats the warning once per hour while
// evictions continue. count returns the number of evictions so far, or a little less while the store is evicting.
// watchEvictions returns when ctx is done.
func watchEvictions(ctx context.Context, count func() uint64, limit uint64, log *slog.Logger) {
	var warned time.Time
	var reported, seen uint64
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.After(evictionPollInterval):
		}
		evicted := count()
		evicting := evicted > seen
		seen = max(seen, evicted)
		if evicting && (warned.IsZero() || time.Since(warned) >= evictionWarnInterval) {
			log.Warn(dblimit.EvictionMessage, "evicted", evicted-reported, "limit", limit)
			warned, reported = time.Now(), evicted
		}
	}
}
