// Package interop contains only tests, which "make interop" runs. They run unmodified third-party programs, as packaged
// by Debian, with distcache in place of memcached, Redis and sessiond. docs/quickstart.md links to the settings that
// they use.
//
// # Logins
//
// The tests add the text of the settings in docs/web-sessions.md to sites that already have users and their own cookie
// options. The users must stay logged in, also through each fault. A slow page must not break the next page, and a
// logout must be final.
//
// # Outages
//
// Celery, RQ, Sidekiq, BullMQ, socket.io, ioredis and node-redis run with their default settings through a 10 s freeze
// of all nodes, 10 s without a quorum, and a restart of their proxy. Django, PHP-FPM, Express and Apache must serve 99%
// of the pages and TLS handshakes that can do without the store within 5 s, during 30 s without a quorum. To compare
// the workers with Redis in a longer outage, run:
//
//	DISTCACHE_INTEROP=1 DISTCACHE_INTEROP_COMPARE=1 DISTCACHE_INTEROP_OUTAGE=90s \
//		go test -v -timeout 20m -run TestOutages ./cmd/internal/test/interop
//
// # Hosting
//
// TestTwelveApplications takes its commands and configuration files from docs/applications.md. It runs Django, Laravel,
// Express, BullMQ, Celery and Socket.IO twice each, behind HAProxy and two proxies. It kills the leader, kills a proxy,
// and freezes the other.
//
// # Failed batches
//
// TestFailedBatches runs the multi-gets, pipelines and transactions of Redis and memcached libraries, including the
// failures that are shaped for php-redis. It kills all nodes, freezes them, and fills the databases. Each value names
// its key and database, so a reply to another request is noticed.
//
// # Instruments
//
// TestProxyTraffic and TestPeerTraffic pass the traffic of real processes through dc_snoop and the Wireshark dissector.
// A new operation also fails a quick test until snoop/testdata has a sample of it or, for a peer operation, the
// dissector names it.
//
// TestDashboard compares the dashboard's queries with a known load in each protocol, evictions, a failover and an
// outage. Only the queries are tested: no test runs Grafana.
package interop
