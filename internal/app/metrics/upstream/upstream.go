// Package upstream has the metrics of the servers that a proxy asks.
package upstream

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/internal/app/metrics"
	"github.com/distcache/distcache/proxy"
)

// Add registers a proxy's metrics.
func Add(reg prometheus.Registerer, status func() proxy.Status) {
	reg.MustRegister(metrics.Collector(func(out metrics.Out) {
		s := status()
		seen := map[string]bool{}
		for _, one := range s.Servers {
			if seen[one.Name] { // the same address was given twice
				continue
			}
			seen[one.Name] = true
			server(out, one)
		}
		out.Counter("proxy_requests_refused_total",
			"Requests answered DISCONNECTED because no server took them.", float64(s.Refused))
		out.Counter("proxy_requests_retried_total",
			"Requests asked once more, of another server or on another connection.", float64(s.Again))
		out.Counter("proxy_writes_unknown_total",
			"Writes answered DISCONNECTED because their fate is unknown.", float64(s.Unknown))
	}))
}

func server(out metrics.Out, s proxy.ServerStatus) {
	out.Bool("upstream_up", "1 while the server is there and can answer for its sessions.",
		s.State == proxy.Ready, "server", s.Name)
	out.Bool("upstream_reachable", "1 while the server is there, whether or not it can answer for its sessions.",
		s.State != proxy.Down, "server", s.Name)
	out.Bool("upstream_used", "1 for the server that requests go to.", s.Used, "server", s.Name)
	out.Gauge("upstream_requests_in_flight", "Requests that the server owes an answer.",
		float64(s.InFlight), "server", s.Name)
	out.Gauge("upstream_state_change_timestamp_seconds", "When the server was last found to be there, or not to be.",
		float64(s.Since.UnixMilli())/1000, "server", s.Name)
}
