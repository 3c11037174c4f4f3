package frontend

import (
	"context"
	"log/slog"
	"net"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/cmd/internal/daemon"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// TestLatencyIsPerRequest checks that a transaction or script enters the latency histogram once, however many commands
// it contains, and that those commands are still counted.
func TestLatencyIsPerRequest(t *testing.T) {
	for name, request := range map[string]string{
		"transaction": "MULTI\r\n" + strings.Repeat("SET a b\r\n", 20) + "EXEC\r\n",
		"script":      "EVAL \"for i = 1, 20 do redis.call('set', 'a', 'b') end\" 0\r\n",
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			opts, _, err := parseFlags("-redis", "IP:1")
			testutil.OK(t, err)
			records, registry := store.NewMemory(0), prometheus.NewRegistry()
			defer records.Close()
			servers := New(opts, new(daemon.Service))
			testutil.OK(t, servers.Open(Config{Store: records, Logger: slog.New(slog.DiscardHandler),
				Registry: registry}))
			defer servers.Shutdown(context.Background())
			ours, theirs := net.Pipe()
			defer ours.Close()
			go servers.redis.ServeConn(theirs)

			client := fronttest.Client{TB: t, Conn: testutil.LimitReads(t, ours)}
			client.Send(request + "QUIT\r\n")
			client.Rest()

			if got := countLatencies(t, registry); got != 1 {
				t.Errorf("the histogram has %d latencies, want 1", got)
			}
			stats := servers.redis.Stats()
			if got := stats.Answered("set", wire.OK); got != 20 {
				t.Errorf("got %d calls of SET, want 20", got)
			}
		})
	}
}

// countLatencies returns the number of values in the front ends' latency histograms.
func countLatencies(t *testing.T, registry *prometheus.Registry) (n uint64) {
	families, err := registry.Gather()
	testutil.OK(t, err)
	for _, family := range families {
		if family.GetName() == "distcache_frontend_request_duration_seconds" {
			for _, m := range family.GetMetric() {
				n += m.GetHistogram().GetSampleCount()
			}
		}
	}
	return n
}
