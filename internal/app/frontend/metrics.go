package frontend

import (
	"github.com/distcache/distcache/internal/app/metrics"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
)

// collect emits the metrics of the memcached, Redis and stunnel servers.
func (s *Servers) collect(out metrics.Out) {
	count := func(protocol, command string, status wire.Status, n uint64) {
		if n == 0 && status != wire.OK && status != wire.Disconnected {
			return
		}
		out.Counter("frontend_requests_total",
			"Redis, memcached and stunnel requests, by protocol, command and status.", float64(n),
			"protocol", protocol, "command", command, "status", metrics.Status(status))
	}
	if s.memcached != nil {
		stats := s.memcached.Stats()
		out.Listener("frontend_", &stats.Stats, "protocol", "memcached")
		stats.Each(func(c memcache.Command, status wire.Status, n uint64) {
			count("memcached", c.String(), status, n)
		})
	}
	if s.redis != nil {
		stats := s.redis.Stats()
		out.Listener("frontend_", &stats.Stats, "protocol", "redis")
		stats.Each(func(c string, status wire.Status, n uint64) { count("redis", c, status, n) })
		stats.EachRefusal(func(code string, n uint64) {
			out.Counter("frontend_refusals_total",
				"Error replies that Redis itself would not give, such as for an exceeded limit, by error code.",
				float64(n), "protocol", "redis", "code", code)
		})
	}
	if s.sessiond != nil {
		stats := s.sessiond.Stats()
		stats.Each(func(c string, status wire.Status, n uint64) { count("sessiond", c, status, n) })
		for reason, n := range map[string]uint64{"stranger": stats.Strangers, "late": stats.Late,
			"malformed": stats.Broken, "remove": stats.Ignored, "overload": stats.Overloaded} {
			out.Counter("frontend_requests_dropped_total",
				"Dropped stunnel requests, by reason: source outside private networks, too late, malformed, removal "+
					"not allowed, or overload.",
				float64(n), "protocol", "sessiond", "reason", reason)
		}
	}
}

// Callers calls add with the number of requests that each client has sent. It may call add several times for the same
// client; the counts must then be summed.
func (s *Servers) Callers(add func(caller string, requests uint64)) {
	if s.Distcache != nil {
		s.Distcache.Callers(add)
	}
	if s.memcached != nil {
		s.memcached.Callers(add)
	}
	if s.redis != nil {
		s.redis.Callers(add)
	}
}
