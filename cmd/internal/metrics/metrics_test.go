package metrics_test

import (
	"context"
	"crypto/x509"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	promtest "github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/frontend"
	"github.com/distcache/distcache/cmd/internal/metrics"
	"github.com/distcache/distcache/cmd/internal/metrics/node"
	"github.com/distcache/distcache/cmd/internal/metrics/upstream"
	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/monitoring/inspect"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/tls/tickets"
	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// serve starts a server for store, registers its metrics with reg, and returns its address.
func serve(t *testing.T, reg prometheus.Registerer, store store.Store) wire.Address {
	t.Helper()
	s, err := server.New(server.Config{
		Store: store, Observe: metrics.NewLatency(reg).Observe,
		Limits: server.Limits{RequestTimeout: testutil.Timeout},
	})
	testutil.OK(t, err)
	metrics.AddServer(reg, s.Stats)
	l := testutil.Listen(t, "tcp")
	testutil.Serve(t, l, s)
	return testutil.At(t, l)
}

// serverRegistry returns the metrics registry of a single-node dc_server that has handled a few requests.
func serverRegistry(t *testing.T) *prometheus.Registry {
	t.Helper()
	store, err := raftstore.Open(raftstore.Config{Dir: t.TempDir(), Name: "n1", Sessions: 1000})
	testutil.OK(t, err)
	t.Cleanup(func() { store.Close() })
	testutil.OK(t, store.ChangeLimit(t.Context(), 2, func(l *raftstore.Limit) { l.MaxKeys, l.Keep = 100, true }))
	reg := metrics.New()
	metrics.AddSessions(reg, store, 1000)
	metrics.AddFeed(reg, inspect.Of(store).FeedStats)
	metrics.AddAccess(reg, access.GuardOf(store))
	node.Add(reg, store)
	at := serve(t, reg, store)
	c, err := client.Dial(at.String(), client.WithTimeout(2*testutil.Timeout))
	testutil.OK(t, err)
	defer c.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*testutil.Timeout)
	defer cancel()
	testutil.OK(t, c.Add(ctx, []byte("id"), []byte("data"), time.Hour))
	if _, err := c.Get(ctx, []byte("id")); err != nil {
		t.Fatal(err)
	}
	if err := c.Have(ctx, []byte("other")); err != wire.NotOK {
		t.Fatal(err)
	}
	return reg
}

// proxyRegistry returns the metrics registry of a dc_client with one upstream server.
func proxyRegistry(t *testing.T) *prometheus.Registry {
	t.Helper()
	store := store.NewMemory(0)
	t.Cleanup(func() { store.Close() })
	at := serve(t, prometheus.NewRegistry(), store)
	// Listing the same server twice by mistake must not produce duplicate metrics.
	p, err := proxy.New(proxy.Config{Servers: []proxy.Server{proxy.At(at), proxy.At(at)}})
	testutil.OK(t, err)
	t.Cleanup(func() { p.Close() })
	reg := metrics.New()
	upstream.Add(reg, p.Status)
	target, err := tickets.ParseTarget("web=nginx:/run/nginx.key")
	testutil.OK(t, err)
	upstream.AddTickets(reg, tickets.New(tickets.Options{Targets: []tickets.Target{target}}))
	serve(t, reg, p)
	return reg
}

// frontendRegistry returns the metrics registry of a daemon that serves memcached and Redis and has a certificate.
func frontendRegistry(t *testing.T) *prometheus.Registry {
	t.Helper()
	set := config.New("test", "")
	opts := frontend.Flags(set)
	args := []string{"-memcached", "IP:127.0.0.1:1", "-redis", "IP:127.0.0.1:2", "-sessiond", "UDP:127.0.0.1:3"}
	testutil.OK(t, set.ParseFlags(args, nil))
	store := store.NewMemory(0)
	t.Cleanup(func() { store.Close() })
	s, reg := frontend.New(opts, nil), metrics.New()
	metrics.AddCertificate(reg, func() float64 { return 300 }, func() float64 { return 365 }, "listener", "redis-auth")
	metrics.AddCA(reg, func() *x509.Certificate { return new(x509.Certificate) }, "listener", "redis-auth")
	testutil.OK(t, s.Open(frontend.Config{Store: store, Logger: slog.New(slog.DiscardHandler), Registry: reg}))
	t.Cleanup(func() { testutil.OK(t, s.Shutdown(context.WithoutCancel(t.Context()))) })
	return reg
}

func scrape(t *testing.T, reg *prometheus.Registry) string {
	t.Helper()
	w := httptest.NewRecorder()
	metrics.Handler(reg).ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	b, err := io.ReadAll(w.Body)
	if err != nil || w.Code != http.StatusOK {
		t.Fatalf("%d, %v: %s", w.Code, err, b)
	}
	return string(b)
}

func TestNamesFollowTheConventions(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for name, reg := range map[string]*prometheus.Registry{"server": serverRegistry(t), "proxy": proxyRegistry(t)} {
			problems, err := promtest.GatherAndLint(reg)
			if err != nil {
				t.Errorf("%s: %v", name, err)
			}
			for _, p := range problems {
				t.Errorf("%s: %s: %s", name, p.Metric, p.Text)
			}
		}
	})
}

func TestServerMetricsCount(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		text := scrape(t, serverRegistry(t))
		for _, want := range []string{
			`distcache_requests_total{operation="add",status="ok"} 1`,
			`distcache_requests_total{operation="get",status="ok"} 1`,
			`distcache_requests_total{operation="have",status="not_ok"} 1`,
			`distcache_requests_total{operation="remove",status="matching_session"} 0`,
			`distcache_request_duration_seconds_count{operation="get"} 1`,
			`distcache_connections_accepted_total 1`,
			`distcache_sessions 1`,
			`distcache_sessions_limit 1000`,
			`distcache_sessions_expired_total 0`,
			`distcache_sessions_evicted_total 0`,
			`distcache_feed_missed_total 0`,
			`distcache_feed_watchers 0`,
			`distcache_connections_limit `,
			`distcache_raft_has_leader 1`,
			`distcache_raft_role{role="leader"} 1`,
			`distcache_raft_role{role="follower"} 0`,
			`distcache_raft_members{kind="voter"} 1`,
			`distcache_batch_operations_bucket{le="1"} `,
		} {
			if !strings.Contains(text, want) {
				t.Errorf("%s is missing", want)
			}
		}
		// On a slow machine there may have been several elections.
		if !regexp.MustCompile(`(?m)^distcache_raft_leader_changes_total [1-9]`).MatchString(text) {
			t.Error("no leader was counted")
		}
	})
}

func TestUpstreamMetrics(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		since := time.Unix(1700000000, 500e6)
		status := proxy.Status{
			Servers: []proxy.ServerStatus{
				{Name: "IP:a:1", State: proxy.Ready, Used: true, InFlight: 7, Since: since},
				{Name: "IP:b:1", State: proxy.Foreign, Since: since},
				{Name: "IP:c:1", State: proxy.Down, Since: since, Error: "refused"},
				{Name: "IP:a:1", State: proxy.Ready},
			},
			Refused: 1, Again: 2, Unknown: 3,
			Cache: proxy.CacheStatus{Keys: 4, Bytes: 5, Hits: 6, Recalls: 7, DelaySeconds: 8, Late: 9,
				Misses: proxy.CacheMisses{Cold: 10, WrittenOften: 11, Expiring: 12, TooLarge: 13, NoLease: 14}},
		}
		reg := prometheus.NewRegistry()
		upstream.Add(reg, func() proxy.Status { return status })
		want := `
# HELP distcache_proxy_cache_bytes Memory that the proxy's cache takes.
# TYPE distcache_proxy_cache_bytes gauge
distcache_proxy_cache_bytes 5
# HELP distcache_proxy_cache_hits_total Keys that the proxy has read from its cache.
# TYPE distcache_proxy_cache_hits_total counter
distcache_proxy_cache_hits_total 6
# HELP distcache_proxy_cache_keys Keys in the proxy's cache.
# TYPE distcache_proxy_cache_keys gauge
distcache_proxy_cache_keys 4
# HELP distcache_proxy_cache_late_total Times that the proxy has lost its cache because it had delayed a write.
# TYPE distcache_proxy_cache_late_total counter
distcache_proxy_cache_late_total 9
# HELP distcache_proxy_cache_misses_total Keys of cached databases that the proxy has read from a server.
# TYPE distcache_proxy_cache_misses_total counter
distcache_proxy_cache_misses_total{reason="cold"} 10
distcache_proxy_cache_misses_total{reason="expiring"} 12
distcache_proxy_cache_misses_total{reason="no_lease"} 14
distcache_proxy_cache_misses_total{reason="too_large"} 13
distcache_proxy_cache_misses_total{reason="written_often"} 11
# HELP distcache_proxy_cache_recalls_total Keys or whole databases that the leader has taken back from the cache.
# TYPE distcache_proxy_cache_recalls_total counter
distcache_proxy_cache_recalls_total 7
# HELP distcache_proxy_cache_write_delay_seconds_total Time for which writes have waited for this proxy's cache.
# TYPE distcache_proxy_cache_write_delay_seconds_total counter
distcache_proxy_cache_write_delay_seconds_total 8
# HELP distcache_proxy_requests_refused_total Requests that failed with DISCONNECTED because no server was available.
# TYPE distcache_proxy_requests_refused_total counter
distcache_proxy_requests_refused_total 1
# HELP distcache_proxy_requests_retried_total Requests retried on another server or connection.
# TYPE distcache_proxy_requests_retried_total counter
distcache_proxy_requests_retried_total 2
# HELP distcache_proxy_writes_unknown_total Writes that failed with DISCONNECTED because their outcome is unknown.
# TYPE distcache_proxy_writes_unknown_total counter
distcache_proxy_writes_unknown_total 3
# HELP distcache_upstream_foreign 1 if the server belongs to another cluster, and therefore gets no requests.
# TYPE distcache_upstream_foreign gauge
distcache_upstream_foreign{server="IP:a:1"} 0
distcache_upstream_foreign{server="IP:b:1"} 1
distcache_upstream_foreign{server="IP:c:1"} 0
# HELP distcache_upstream_reachable 1 if the server is reachable, even if it is not ready to serve requests.
# TYPE distcache_upstream_reachable gauge
distcache_upstream_reachable{server="IP:a:1"} 1
distcache_upstream_reachable{server="IP:b:1"} 1
distcache_upstream_reachable{server="IP:c:1"} 0
# HELP distcache_upstream_requests_in_flight Requests sent to the server that are waiting for a response.
# TYPE distcache_upstream_requests_in_flight gauge
distcache_upstream_requests_in_flight{server="IP:a:1"} 7
distcache_upstream_requests_in_flight{server="IP:b:1"} 0
distcache_upstream_requests_in_flight{server="IP:c:1"} 0
# HELP distcache_upstream_state_change_timestamp_seconds Unix time of the server's last state change.
# TYPE distcache_upstream_state_change_timestamp_seconds gauge
distcache_upstream_state_change_timestamp_seconds{server="IP:a:1"} 1.7000000005e+09
distcache_upstream_state_change_timestamp_seconds{server="IP:b:1"} 1.7000000005e+09
distcache_upstream_state_change_timestamp_seconds{server="IP:c:1"} 1.7000000005e+09
# HELP distcache_upstream_up 1 if the server is reachable and ready to serve requests.
# TYPE distcache_upstream_up gauge
distcache_upstream_up{server="IP:a:1"} 1
distcache_upstream_up{server="IP:b:1"} 0
distcache_upstream_up{server="IP:c:1"} 0
# HELP distcache_upstream_used 1 for the server that currently receives requests.
# TYPE distcache_upstream_used gauge
distcache_upstream_used{server="IP:a:1"} 1
distcache_upstream_used{server="IP:b:1"} 0
distcache_upstream_used{server="IP:c:1"} 0
`
		testutil.OK(t, promtest.GatherAndCompare(reg, strings.NewReader(want)))
	})
}

// TestLatencyIgnoresOtherOperations checks that an unknown operation code from a client neither creates a label value
// nor causes a panic.
func TestLatencyIgnoresOtherOperations(t *testing.T) {
	reg := prometheus.NewRegistry()
	l := metrics.NewLatency(reg)
	l.Observe(wire.Op(200), wire.OK, time.Second)
	l.Observe(wire.OpHave, wire.OK, time.Second)
	n, err := promtest.GatherAndCount(reg, "distcache_request_duration_seconds")
	if err != nil || n != codec.ClientOps {
		t.Errorf("got %d operation labels, error %v; want codec.ClientOps", n, err)
	}
}
