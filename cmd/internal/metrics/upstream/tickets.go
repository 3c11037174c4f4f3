package upstream

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/cmd/internal/metrics"
	"github.com/distcache/distcache/internal/tls/tickets"
)

// AddTickets registers the metrics that describe the state of the ticket key files.
func AddTickets(reg prometheus.Registerer, agent *tickets.Agent) {
	reg.MustRegister(metrics.Collector(func(out metrics.Out) {
		targets, command := agent.Status()
		for _, t := range targets {
			labels := []string{"set", t.Set, "format", t.Format, "file", t.File}
			out.Bool("tickets_shared", "1 if the key file holds the cluster's shared ticket keys, 0 if it holds "+
				"keys generated on this machine.", t.Shared, labels...)
			out.Bool("tickets_failed", "1 if the ticket keys cannot be delivered to the TLS server.", t.Problem != "",
				labels...)
			out.Gauge("tickets_change_timestamp_seconds", "Unix time of the last change of the ticket keys.",
				seconds(t.Since), labels...)
		}
		out.Bool("tickets_command_failed", "1 while a -tickets-run command is failing.", command != "")
	}))
}

// seconds converts t to a Unix time in seconds, for use in a metric. It returns 0 for the zero time.
func seconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}
