package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/internal/access"
)

// AddAccess registers the counts of a node's guard, which include those of the proxies that use the node.
func AddAccess(reg prometheus.Registerer, guard *access.Guard) {
	reg.MustRegister(Collector(func(out Out) {
		out.Counter("access_refusals_total", "Requests that the access rules have refused.", float64(guard.Refusals()))
		for name, totals := range guard.Totals() {
			out.Counter("application_requests_total", "Requests for data at this node and at the proxies that use it, "+
				"by the client's name. Up to 200 names are listed, and the rest count as (other).",
				float64(totals.Requests), "application", name)
			out.Counter("application_refusals_total", "Requests that the access rules have refused at this node and "+
				"at the proxies that use it, by the client's name.", float64(totals.Refusals), "application", name)
		}
	}))
}
