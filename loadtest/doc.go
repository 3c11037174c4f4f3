// Package loadtest generates load on servers of the distcache protocol. It is the library behind dc_test, and promises
// no compatibility: any release may change its API.
//
//   - [RunBarrage] checks correctness. It runs random operations and compares every response with a model.
//   - [RunBench] measures throughput and latency for a mix of operations on many connections.
//
// Every run generates its own session IDs and data, so several runs can use the same servers concurrently. Reports
// never contain session data, only lengths and offsets.
package loadtest
