package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/wire/server"
)

// A Collector is a function that implements prometheus.Collector. It is called on each scrape, possibly concurrently,
// to emit the current values.
type Collector func(Out)

// An Out receives the metrics of one scrape. Its methods add the prefix "distcache_" to each name, and take labels as
// alternating names and values.
type Out chan<- prometheus.Metric

// Counter emits a Prometheus counter with value v.
func (out Out) Counter(name, help string, v float64, labels ...string) {
	out <- prometheus.MustNewConstMetric(desc(name, help, labels), prometheus.CounterValue, v)
}

// Gauge emits a Prometheus gauge with value v.
func (out Out) Gauge(name, help string, v float64, labels ...string) {
	out <- prometheus.MustNewConstMetric(desc(name, help, labels), prometheus.GaugeValue, v)
}

// Bool emits a gauge that is 1 if v is true and 0 otherwise.
func (out Out) Bool(name, help string, v bool, labels ...string) {
	n := 0.0
	if v {
		n = 1
	}
	out.Gauge(name, help, n, labels...)
}

// Histogram emits a Prometheus histogram from non-cumulative counts. buckets[i] counts the values greater than
// bounds[i-1] and at most bounds[i]. buckets has one extra element for the values above the last bound.
func (out Out) Histogram(name, help string, bounds []float64, buckets []uint64, sum float64) {
	upTo := make(map[float64]uint64, len(bounds))
	var n uint64
	for i, b := range buckets {
		n += b
		if i < len(bounds) {
			upTo[bounds[i]] = n
		}
	}
	out <- prometheus.MustNewConstHistogram(desc(name, help, nil), n, sum, upTo)
}

// Listener emits the connection and traffic metrics that all protocol servers share, with prefix added to each name.
func (out Out) Listener(prefix string, s *server.ConnStats, labels ...string) {
	gauge := func(name, help string, v float64) { out.Gauge(prefix+name, help, v, labels...) }
	counter := func(name, help string, v float64, more ...string) {
		out.Counter(prefix+name, help, v, append(more, labels...)...)
	}
	gauge("requests_in_flight", "Requests currently being executed.", float64(s.InFlight))
	gauge("requests_in_flight_bytes", "Total size of the requests currently being executed.", float64(s.Held))
	counter("requests_overload_total",
		"Requests rejected because too many were in flight.", float64(s.Overloaded))
	gauge("connections", "Open client connections.", float64(s.Connections))
	gauge("connections_limit",
		"Maximum number of open client connections; further connections are refused.", float64(s.MaxConns))
	counter("connections_accepted_total", "Client connections accepted.", float64(s.Accepted))
	counter("connections_refused_total",
		"Client connections refused because too many were open.", float64(s.Refused))
	for reason, n := range map[string]uint64{"malformed": s.Broken, "stalled": s.Stalled, "idle": s.Idled} {
		counter("connections_dropped_total", "Client connections closed by the server, by reason: malformed "+
			"traffic, stalled during a request or response, or idle.", float64(n), "reason", reason)
	}
	counter("received_bytes_total", "Bytes received from clients.", float64(s.BytesIn))
	counter("sent_bytes_total", "Bytes sent to clients.", float64(s.BytesOut))
	gauge("untaken_answer_bytes",
		"Bytes of buffered responses that clients have not read yet.", float64(s.Untaken))
}

// Problems emits the numbers of problems that a process finds in itself. The keys of counts are the kinds of problem.
func (out Out) Problems(counts map[string]int) {
	for kind, n := range counts {
		out.Gauge("problems", "Problems that this process finds in itself. dc_admin check prints them.",
			float64(n), "kind", kind)
	}
}

func desc(name, help string, labels []string) *prometheus.Desc {
	pairs := prometheus.Labels{}
	for pair := range slices.Chunk(labels, 2) {
		pairs[pair[0]] = pair[1]
	}
	return prometheus.NewDesc("distcache_"+name, help, nil, pairs)
}

// Describe implements prometheus.Collector. It sends no descriptors, which makes this an unchecked collector: the
// registry validates its metrics on each scrape instead of at registration.
func (Collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c Collector) Collect(ch chan<- prometheus.Metric) { c(ch) }
