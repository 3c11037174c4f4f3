// Package serve is the protocol-independent core of distcache's servers. It accepts connections within limits, reads
// requests, executes them, writes the responses, and shuts down gracefully without dropping a request.
//
// A protocol implements two interfaces. A [Session], one per connection, parses requests from the received bytes. A
// [Request] executes in the background while the connection keeps reading, and encodes its own response:
//
//	open := func(c *serve.Conn) serve.Session { return &session{c} }
//	s, err := serve.New(serve.Config{Open: open, MaxMessage: 1 << 20})
//	...
//	func (s *session) Next(b []byte) (taken int, err error) {
//		... parse one request from b; return 0 if it is incomplete ...
//		s.conn.Answer(reply)       // respond immediately, or
//		s.conn.Begin(request, key) // execute a request that may block
//	}
//
// # Ordering
//
// Requests that were begun with the same key execute one after another, in order of arrival; queued requests can also
// execute together ([Joiner]). Requests with different keys execute concurrently. Responses are written as soon as they
// are ready. With [Config.Ordered], for protocols without request IDs, they are written in request order. [Conn.Drain]
// waits for all earlier requests. [Conn.Suspend] holds back later requests while one request blocks.
//
// A client of an ordered protocol may send its whole pipeline before it reads a response. So the server keeps reading
// its connection while responses are buffered, as far as [Limits].MaxUntaken allows.
//
// If a large response does not fit the output buffer limit, its request is deferred until clients have read earlier
// responses ([Call.HasRoom]). The response is not kept in the meantime: the request is executed again.
//
// A request may also outlast its timeout, to wait for a store that does not respond (waiting.go). But a request
// that has waited in the network for a paused or cut-off server is not executed (absence.go).
//
// A server may also send pushes: messages that no request asked for, such as those of a subscription ([Conn.Push]).
//
// # Goroutines
//
// One pooled goroutine, a worker, reads a connection and calls Session.Next. Another worker executes a request, or
// several requests that arrived together ([Batched]). With [Config.Inline], for asynchronous stores, the goroutine that
// begins a request starts its execution, and the store's callback finishes it. There is no dedicated writer goroutine.
// The goroutine that finishes a connection's last open request writes the response. While other requests are still
// open, a worker writes instead, and includes all responses that are ready by then. Single reads of different
// connections also execute together ([Call].ShareKey).
//
// # Memory
//
// The bytes passed to Next belong to the Conn and are valid only during the call; [Call.Keep] copies the parts that a
// request needs later. Responses are appended to a buffer of the Conn. All these buffers are pooled and counted against
// the limits. Several servers may also share a memory budget ([Server.SetBudget]) for large messages and for executing
// requests. At the limits, connections wait for permits to use the memory for messages of usual size (permit.go).
//
// # Connection life cycle
//
// A connection is registered, completes its TLS handshake if it has one, is read until an error or shutdown, writes its
// remaining responses, and is closed (Conn.run). These invariants hold:
//
//  1. Only the connection's reading goroutine touches the input buffer and calls Session.Next. State that it shares
//     with requests is guarded by Conn.mu.
//  2. Every begun request gets exactly one response: its result, or a failure if it times out or is rejected. A result
//     that arrives after the timeout response is discarded.
//  3. At most one goroutine writes to a connection at a time, and it does not hold Conn.mu during the write.
//  4. When reading stops, for whatever reason, the connection stays open until all begun requests have their responses
//     written, or until the connection fails.
//  5. Failure (Conn.broken) is permanent. Nothing more is written, and buffered responses are freed. Running requests
//     may outlive the connection, and their responses are discarded.
//  6. Client input is untrusted. A protocol error closes only the connection on which it occurs. [Limits] bound the
//     waits for a client, the queues and the buffers.
package serve
