// Package snoop implements a transparent relay between distcache clients and a server that prints one line for each
// request and response. It is the library behind dc_snoop, and promises no compatibility: any release may change its
// API.
//
//	clients ──> relay ──────────────────────> server
//	              │ each read
//	              v
//	            tracer: decoder ─> matcher ─> line ─> queue ─> output
//
// A [Snooper] runs two relays per connection, one in each direction. A relay reads bytes, passes them to the
// connection's tracer, and then forwards them. Relays know nothing about the protocol, so they also forward undecodable
// bytes, half-closes and resets.
//
// The tracer sees bytes before they are forwarded, so it always sees a request before its response. It never blocks on
// the output: lines go into a bounded queue, and are dropped and counted if the output is too slow.
//
// Session data contains TLS secrets, and the values of records (Redis and memcached keys) may be secret too. Unless
// [Config].Data is set, no payload bytes after the session ID or key are printed, and only the start of each payload is
// kept in memory.
package snoop
