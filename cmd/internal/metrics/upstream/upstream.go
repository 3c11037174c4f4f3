// Package upstream exports a proxy's Prometheus metrics about the servers that it forwards requests to, and about the
// TLS ticket keys that it fetches from them.
package upstream

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/cmd/internal/metrics"
	"github.com/distcache/distcache/proxy"
)

// Add registers a proxy's metrics with reg. status is called on each scrape.
func Add(reg prometheus.Registerer, status func() proxy.Status) {
	reg.MustRegister(metrics.Collector(func(out metrics.Out) {
		s := status()
		seen := map[string]bool{}
		for _, one := range s.Servers {
			if seen[one.Name] { // the same server address was configured twice
				continue
			}
			seen[one.Name] = true
			server(out, one)
		}
		out.Counter("proxy_requests_refused_total",
			"Requests that failed with DISCONNECTED because no server was available.", float64(s.Refused))
		out.Counter("proxy_requests_retried_total",
			"Requests retried on another server or connection.", float64(s.Again))
		out.Counter("proxy_writes_unknown_total",
			"Writes that failed with DISCONNECTED because their outcome is unknown.", float64(s.Unknown))
		cache(out, s.Cache)
	}))
}

func server(out metrics.Out, s proxy.ServerStatus) {
	out.Bool("upstream_up", "1 if the server is reachable and ready to serve requests.",
		s.State == proxy.Ready, "server", s.Name)
	out.Bool("upstream_reachable", "1 if the server is reachable, even if it is not ready to serve requests.",
		s.State != proxy.Down, "server", s.Name)
	out.Bool("upstream_foreign", "1 if the server belongs to another cluster, and therefore gets no requests.",
		s.State == proxy.Foreign, "server", s.Name)
	out.Bool("upstream_used", "1 for the server that currently receives requests.", s.Used, "server", s.Name)
	out.Gauge("upstream_requests_in_flight", "Requests sent to the server that are waiting for a response.",
		float64(s.InFlight), "server", s.Name)
	out.Gauge("upstream_state_change_timestamp_seconds", "Unix time of the server's last state change.",
		float64(s.Since.UnixMilli())/1000, "server", s.Name)
}

func cache(out metrics.Out, c proxy.CacheStatus) {
	out.Gauge("proxy_cache_keys", "Keys in the proxy's cache.", float64(c.Keys))
	out.Gauge("proxy_cache_bytes", "Memory that the proxy's cache takes.", float64(c.Bytes))
	out.Counter("proxy_cache_hits_total", "Keys that the proxy has read from its cache.", float64(c.Hits))
	m := c.Misses
	for reason, n := range map[string]uint64{"cold": m.Cold, "written_often": m.WrittenOften, "expiring": m.Expiring,
		"too_large": m.TooLarge, "no_lease": m.NoLease} {
		out.Counter("proxy_cache_misses_total", "Keys of cached databases that the proxy has read from a server.",
			float64(n), "reason", reason)
	}
	out.Counter("proxy_cache_recalls_total", "Keys or whole databases that the leader has taken back from the cache.",
		float64(c.Recalls))
	out.Counter("proxy_cache_write_delay_seconds_total", "Time for which writes have waited for this proxy's cache.",
		c.DelaySeconds)
	out.Counter("proxy_cache_late_total", "Times that the proxy has lost its cache because it had delayed a write.",
		float64(c.Late))
}
