package main

import (
	"context"
	"log/slog"
	"time"
)

const (
	evictionPollInterval = time.Second // between two looks at the counter
	evictionWarnInterval = time.Hour   // between two warnings
)

// watchEvictions warns when the store begins to evict, and once an hour while that lasts.
func watchEvictions(ctx context.Context, dropped func() (expired, evicted uint64), limit uint64, log *slog.Logger) {
	t := time.NewTicker(evictionPollInterval)
	defer t.Stop()
	var warned time.Time
	var reported, seen uint64
	for {
		select {
		case <-ctx.Done():
			return
		case <-t.C:
		}
		_, evicted := dropped()
		evicting := evicted > seen
		seen = evicted
		if evicting && (warned.IsZero() || time.Since(warned) >= evictionWarnInterval) {
			log.Warn("sessions or records are evicted before they expire, to keep to the limits (-sessions, "+
				"-max-bytes)", "evicted", evicted-reported, "limit", limit)
			warned, reported = time.Now(), evicted
		}
	}
}
