package frontend

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/cmd/internal/daemon"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

func TestShortTTLsAreReportedUnlessRaised(t *testing.T) {
	for minTimeout, want := range map[time.Duration]int{0: 1, 300 * time.Millisecond: 1, time.Second: 0} {
		testutil.RunBubble(t, minTimeout.String(), func(t *testing.T) {
			opts, _, err := parseFlags()
			testutil.OK(t, err)
			sessions := store.NewMemory(0)
			defer sessions.Close()
			var log strings.Builder
			servers := New(opts, new(daemon.Service))
			testutil.OK(t, servers.Open(Config{Store: sessions, Logger: slog.New(slog.NewTextHandler(&log, nil)),
				Registry: prometheus.NewRegistry(), MinTimeout: minTimeout}))
			defer servers.Shutdown(context.Background())
			c, err := client.New("IP:1", client.WithDialer(func(context.Context) (net.Conn, error) {
				ours, theirs := net.Pipe()
				go servers.Distcache.ServeConn(theirs)
				return ours, nil
			}))
			testutil.OK(t, err)
			defer c.Close()
			for i := range 30 {
				testutil.OK(t, c.Add(t.Context(), fmt.Append(nil, i), []byte("secret"), 100*time.Millisecond))
			}

			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			servers.WatchSymptoms(ctx)
			synctest.Wait()
			warnings := servers.Symptoms.Warnings()[symptom.KindShortTTL]
			if len(warnings) != want || strings.Count(log.String(), "-mintimeout") != want {
				t.Errorf("want %d of the warnings %q, and of the log messages:\n%s", want, warnings, &log)
			}
		})
	}
}
