// Package metrics exports the Prometheus metrics that all client-serving daemons share. Subpackage node adds the
// metrics of a Raft node, and subpackage upstream adds the proxy's metrics about its servers.
//
// All metric names start with distcache_. Label values come from small fixed sets or from addresses that the operator
// configured, never from clients. The docs directory has alert rules and a Grafana dashboard that use these names.
package metrics

import (
	"crypto/x509"
	"iter"
	"net/http"
	"runtime"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/data/feed"
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// These constants limit the number of concurrent scrapes and the duration of each.
const (
	maxScrapes    = 4
	scrapeTimeout = 10 * time.Second
)

// New returns a registry for a daemon's metrics, with distcache_build_info already registered.
func New() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	build := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "distcache_build_info",
		Help: "Always 1; the labels give the program version and the Go version.",
	}, []string{"version", "goversion"})
	build.WithLabelValues(config.Version(), runtime.Version()).Set(1)
	reg.MustRegister(build)
	return reg
}

// Handler returns the /metrics handler. It serves the metrics in reg, plus the standard process and Go runtime metrics.
//
// The standard metrics are expensive to collect when many connections are open. They are kept out of reg because a
// [Sampler] reads reg every second.
func Handler(reg *prometheus.Registry) http.Handler {
	process := prometheus.NewRegistry()
	process.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	return promhttp.HandlerFor(prometheus.Gatherers{reg, process},
		promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, Timeout: scrapeTimeout})
}

// AddServer registers the request and connection metrics of a distcache protocol server. stats is called on each
// scrape.
func AddServer(reg prometheus.Registerer, stats func() server.Stats) {
	reg.MustRegister(Collector(func(out Out) {
		s := stats()
		collectRequests(out, s.Answered)
		const lookups = "Redis and memcached keys that clients, such as proxies, have read, by result."
		out.Counter("record_lookups_total", lookups, float64(s.RecordHits), "result", "hit")
		out.Counter("record_lookups_total", lookups, float64(s.RecordMisses), "result", "miss")
		out.Counter("requests_full_total", "Writes that got the status FULL.", float64(s.Full))
		out.Listener("", &s.ConnStats)
	}))
}

// requestStatuses lists a status for each counter of server.Stats.Answered. The counter of UnknownRequest covers all
// unlisted statuses too.
var requestStatuses = []wire.Status{
	wire.OK, wire.NotOK, wire.Disconnected, wire.Corrupt, wire.MatchingSession, wire.TimeoutRange, wire.IDRange,
	wire.DataRange, wire.OtherVersion, wire.UnknownRequest,
}

// collectRequests emits the numbers of responses by operation and status, which answered returns.
func collectRequests(out Out, answered func(wire.Op, wire.Status) uint64) {
	ops := []wire.Op{wire.OpAdd, wire.OpGet, wire.OpRemove, wire.OpHave}
	for op := codec.OpLoad; op < endOfOps; op++ {
		if op != codec.OpWatch { // A WATCH is a long poll.
			ops = append(ops, op)
		}
	}
	for _, op := range ops {
		for _, status := range requestStatuses {
			n := answered(op, status)
			// Omit zero counters for operations on records (Redis and memcached keys), which most servers never
			// receive.
			if n == 0 && op.Class() == wire.ClassState {
				continue
			}
			label := Status(status)
			if status == wire.UnknownRequest {
				label = "other"
			}
			out.Counter("requests_total", "Completed requests, by operation and response status.", float64(n),
				"operation", operation(op), "status", label)
		}
	}
}

// Sessions is implemented by a store that reports how many entries it holds, and how many have expired or been evicted.
type Sessions interface {
	Len() int
	Dropped() (expired, evicted uint64)
}

// AddSessions registers the entry count metrics of store. limit is the maximum number of entries, or 0 for no limit.
func AddSessions(reg prometheus.Registerer, store Sessions, limit uint64) {
	reg.MustRegister(Collector(func(out Out) {
		expired, evicted := store.Dropped()
		out.Gauge("sessions", "Unexpired sessions and records stored by this process.", float64(store.Len()))
		out.Gauge("sessions_limit", "Maximum number of sessions and records, or 0 for no limit.", float64(limit))
		out.Counter("sessions_expired_total",
			"Sessions removed because they expired.", float64(expired))
		out.Counter("sessions_evicted_total",
			"Sessions evicted before their expiry to stay within the limits.",
			float64(evicted))
	}))
}

// AddFeed registers the metrics of a store's change feed. stats is called on each scrape.
func AddFeed(reg prometheus.Registerer, stats func() feed.Stats) {
	reg.MustRegister(Collector(func(out Out) {
		s := stats()
		out.Gauge("feed_events", "Recent events that this process keeps for watchers.", float64(s.Events))
		out.Gauge("feed_bytes", "Memory used by the recent events that this process keeps.", float64(s.Bytes))
		out.Gauge("feed_watchers", "Requests that are waiting for an event.", float64(s.Waiting))
		out.Counter("feed_missed_total",
			"Requests for events that this process no longer had. The watcher may have got them from another node.",
			float64(s.Missed))
	}))
}

// AddCertificates registers the gauges of [AddCertificate] and [AddCA] for each certificate in sources. The keys of
// sources are the values of the label "listener", which the program's own certificate lacks.
func AddCertificates(reg prometheus.Registerer, sources iter.Seq2[string, *tlsconf.Source]) {
	for listener, source := range sources {
		if source.Leaf() == nil {
			continue
		}
		var labels []string
		if listener != "" {
			labels = []string{"listener", listener}
		}
		AddCertificate(reg, source.DaysLeft, source.LifetimeDays, labels...)
		AddCA(reg, source.CA, labels...)
	}
}

// AddCertificate registers gauges for the remaining and total validity of a certificate, in days.
func AddCertificate(reg prometheus.Registerer, daysLeft, lifetimeDays func() float64, labels ...string) {
	reg.MustRegister(Collector(func(out Out) {
		out.Gauge("certificate_days_left", "Days until a certificate of this program, or its CA, expires. Only that "+
			"of -redis-auth-cert has a listener.", daysLeft(), labels...)
		out.Gauge("certificate_lifetime_days",
			"The whole validity period of a certificate of this program, or of its CA if that expires first, in days.",
			lifetimeDays(), labels...)
	}))
}

// AddCA registers the same gauges as [AddCertificate] for the CA that current returns, unless that is nil.
func AddCA(reg prometheus.Registerer, current func() *x509.Certificate, labels ...string) {
	reg.MustRegister(Collector(func(out Out) {
		ca := current()
		if ca == nil {
			return
		}
		labels := append([]string{"ca", tlsconf.CAName(ca)}, labels...)
		out.Gauge("certificate_ca_days_left", "Days until the first CA in this program's certificate chain expires.",
			time.Until(ca.NotAfter).Hours()/24, labels...)
		out.Gauge("certificate_ca_lifetime_days", "The whole validity period of the CA that expires first, in days.",
			ca.NotAfter.Sub(ca.NotBefore).Hours()/24, labels...)
	}))
}

// operation returns the metric label value for op.
func operation(op wire.Op) string { return strings.ToLower(op.String()) }

// Status returns the metric label value for s.
func Status(s wire.Status) string {
	if s == wire.NotOK {
		return "not_ok"
	}
	return strings.ToLower(s.Name())
}
