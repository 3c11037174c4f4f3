// Package loadtest generates load on servers of the distcache protocol. It has three tools:
//
//   - [RunBarrage] checks correctness. It runs random operations and compares every response with a model.
//   - [RunBench] measures throughput and latency for a mix of operations on many connections.
//   - A [Ledger] checks durability. It records the writes that servers acknowledge while they are being killed, and
//     verifies afterwards that none was lost.
//
// Every run generates its own session IDs and data, so several runs can use the same servers concurrently. Reports
// never contain session data, only lengths and offsets.
package loadtest

import (
	"time"

	"github.com/distcache/distcache/wire/store"
)

// A Store is the target of a load test: a client of a server, or any other implementation of [store.Store].
type Store = store.Store

// DefaultRequestTimeout is the default time limit of one request, including the time to connect. It is longer than a
// server's own request timeout, so that a server without a leader has time to respond DISCONNECTED.
const DefaultRequestTimeout = 5 * time.Second
