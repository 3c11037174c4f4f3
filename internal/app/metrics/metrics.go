// Package metrics exports the daemons' metrics to Prometheus. This package has the metrics of all daemons that serve
// clients. Package node has those of a replicated store, package upstream those of the proxy's servers.
//
// All names begin with distcache_. Label values come from small fixed sets, or are addresses that the operator gave,
// but never come from a client. docs has alert rules and a dashboard that use the names.
package metrics

import (
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
)

// Bounds on what scrapers can take up.
const (
	maxScrapes    = 4
	scrapeTimeout = 10 * time.Second
)

// New makes a registry for what a daemon counts.
func New() *prometheus.Registry {
	reg := prometheus.NewRegistry()
	build := prometheus.NewGaugeVec(prometheus.GaugeOpts{
		Name: "distcache_build_info",
		Help: "The version of the program and of Go; always 1.",
	}, []string{"version", "goversion"})
	build.WithLabelValues(config.Version(), runtime.Version()).Set(1)
	reg.MustRegister(build)
	return reg
}

// Handler answers scrapes, with the metrics of the process and of the Go runtime as well. A Sampler does without these:
// to read them takes longer the more connections there are.
func Handler(reg *prometheus.Registry) http.Handler {
	process := prometheus.NewRegistry()
	process.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
	)
	return promhttp.HandlerFor(prometheus.Gatherers{reg, process},
		promhttp.HandlerOpts{MaxRequestsInFlight: maxScrapes, Timeout: scrapeTimeout})
}

const requestsHelp = "Requests answered, by operation and the answer's status."

// AddServer registers the metrics of a listener.
func AddServer(reg prometheus.Registerer, stats func() server.Stats) {
	reg.MustRegister(Collector(func(out Out) {
		s := stats()
		for i := range s.Answers {
			op := wire.OpAt(i)
			for i, n := range s.Answers[i] {
				if n == 0 && op.Class() == wire.ClassState { // most servers have none of these
					continue
				}
				out.Counter("requests_total", requestsHelp, float64(n), "operation", operation(op), "status", status(i))
			}
		}
		statuses := append(slices.Clone(server.Statuses()), wire.Full) // for all others
		for op := wire.OpRead; op < endOfOps; op++ {
			for i, one := range statuses {
				if n := s.Answered(op, one); n > 0 {
					out.Counter("requests_total", requestsHelp, float64(n),
						"operation", operation(op), "status", status(i))
				}
			}
		}
		out.Listener("", &s.Stats)
	}))
}

// A Sessions is a store that counts its sessions, and those that have expired or were evicted.
type Sessions interface {
	Len() int
	Dropped() (expired, evicted uint64)
}

// AddSessions registers a store's session counts, and its limit of sessions, 0 for none.
func AddSessions(reg prometheus.Registerer, store Sessions, limit uint64) {
	reg.MustRegister(Collector(func(out Out) {
		expired, evicted := store.Dropped()
		out.Gauge("sessions", "Live sessions and records that this process has.", float64(store.Len()))
		out.Gauge("sessions_limit", "The most sessions and records kept, 0 for no limit.", float64(limit))
		out.Counter("sessions_expired_total",
			"Sessions that this process has dropped at the end of their time.", float64(expired))
		out.Counter("sessions_evicted_total",
			"Sessions that this process has pushed out before the end of their time, to keep to the limit.",
			float64(evicted))
	}))
}

// AddCertificate registers the metrics of a program's certificate.
func AddCertificate(reg prometheus.Registerer, daysLeft, lifetimeDays func() float64) {
	reg.MustRegister(Collector(func(out Out) {
		out.Gauge("certificate_days_left", "For how many days this program's certificate is valid.", daysLeft())
		out.Gauge("certificate_lifetime_days", "The whole validity period of this program's certificate, in days.",
			lifetimeDays())
	}))
}

// operation is the label of an operation.
func operation(op wire.Op) string { return strings.ToLower(op.String()) }

// status is the label of index i of the statuses in server.Stats.
func status(i int) string {
	all := server.Statuses()
	if i >= len(all) {
		return "other"
	}
	return Status(all[i])
}

// Status is the label of a status.
func Status(s wire.Status) string {
	if s == wire.NotOK {
		return "not_ok"
	}
	return strings.ToLower(s.Name())
}
