package frontend

import (
	"github.com/distcache/distcache/cmd/internal/metrics"
	"github.com/distcache/distcache/internal/engine/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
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
	countFull := func(protocol string, n uint64) {
		out.Counter("frontend_requests_full_total",
			"Redis and memcached commands that failed because the cluster or their database was full.",
			float64(n), "protocol", protocol)
	}
	if s.memcached != nil {
		stats := s.memcached.Stats()
		out.Listener("frontend_", &stats.ConnStats, "protocol", "memcached")
		stats.Each(func(c string, status wire.Status, n uint64) { count("memcached", c, status, n) })
		countFull("memcached", stats.Full)
	}
	if s.redis != nil {
		stats := s.redis.Stats()
		out.Listener("frontend_", &stats.ConnStats, "protocol", "redis")
		stats.Each(func(c string, status wire.Status, n uint64) { count("redis", c, status, n) })
		countFull("redis", stats.Full)
		stats.EachRefusal(func(code string, n uint64) {
			out.Counter("frontend_refusals_total",
				"Error replies that Redis itself would not give, such as for an exceeded limit, by error code.",
				float64(n), "protocol", "redis", "code", code)
		})
		collectSubscribers(out, &stats)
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

// collectSubscribers emits the metrics of the Redis server's pub/sub, blocking commands and client-side caching.
func collectSubscribers(out metrics.Out, s *resp.Stats) {
	out.Gauge("frontend_subscribers", "Redis connections that have subscriptions.", float64(s.Subscribers))
	out.Gauge("frontend_subscriptions", "Subscriptions to channels and patterns.", float64(s.Subscriptions))
	out.Gauge("frontend_blocked_clients", "Redis connections that wait in a command such as BLPOP.",
		float64(s.BlockedClients))
	out.Gauge("frontend_tracking_clients", "Redis connections with CLIENT TRACKING on.", float64(s.TrackingClients))
	out.Gauge("frontend_tracked_keys", "Keys that Redis clients may have cached.", float64(s.TrackedKeys))
	out.Counter("frontend_slow_subscribers_total",
		"Redis connections closed because the client did not keep up with its messages.", float64(s.SlowSubscribers))
	out.Counter("frontend_feed_gaps_total",
		"Subscribers disconnected and client caches invalidated because this process missed events.",
		float64(s.FeedGaps))
}

// Callers calls add with the number of requests that each client has sent. It may call add several times for the same
// client; the counts must then be summed.
func (s *Servers) Callers(add func(caller string, requests uint64)) {
	if s.Distcache != nil {
		serve.Of(s.Distcache).Callers(add)
	}
	if s.memcached != nil {
		serve.Of(s.memcached).Callers(add)
	}
	if s.redis != nil {
		serve.Of(s.redis).Callers(add)
	}
}
