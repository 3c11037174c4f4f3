package daemon

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestSlowStart checks that a start extends systemd's timeout only while it makes progress, and always logs.
func TestSlowStart(t *testing.T) {
	for _, c := range []struct {
		perTick    workDone
		extensions int
		logged     string
	}{
		{workDone{readBytes: 1 << 20}, 25, `elapsed=20s read="21.0 MiB"`},
		{workDone{pageFaults: 1}, 25, "elapsed=20s"},
		{workDone{cpu: time.Second}, 25, "cpu=21s"},
		{workDone{cpu: time.Millisecond}, 0, "elapsed=20s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 25*startTick+startTick/2)
			defer cancel()
			var work workDone
			measure := func() workDone {
				work.readBytes += c.perTick.readBytes
				work.pageFaults += c.perTick.pageFaults
				work.cpu += c.perTick.cpu
				return work
			}
			var log strings.Builder
			var sent []string
			p := &Process{Log: slog.New(slog.NewTextHandler(&log, nil))}
			p.reportSlowStart(ctx, "opening", measure, func(state string) { sent = append(sent, state) })
			if !slices.Equal(sent, slices.Repeat([]string{"EXTEND_TIMEOUT_USEC=120000000"}, c.extensions)) {
				t.Errorf("%+v: sent %q", c, sent)
			}
			if strings.Count(log.String(), "opening") != 2 || !strings.Contains(log.String(), c.logged) {
				t.Errorf("%+v: logged\n%s", c, &log)
			}
		})
	}
}
