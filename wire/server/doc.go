// Package server serves sessions to distcache clients: one listener over any [store.Store].
//
// A store keeps the sessions: [store.Memory], the replicated one of package raftstore, or one that asks other servers.
// The listener does the rest: it reads requests, checks them against the protocol, calls the store under a deadline and
// writes the answers.
//
//	sessions := store.NewMemory(1000000)
//	s, err := server.New(server.Config{Store: sessions})
//	...
//	go s.Serve(l)        // for each listener
//	...
//	s.Shutdown(ctx)      // answers what was asked, then closes
//	sessions.Close()
//
// What is not the protocol's business (accepting, limits, workers, writing, shutdown) is package internal/core/serve.
//
// # Methods and limits
//
// A [Server] has these methods from there, as the servers of packages memcache and resp do:
//
//   - Serve(net.Listener) error accepts connections and serves them until the server is closed.
//   - ServeConn(net.Conn) error serves one connection until it ends.
//   - Announce(context.Context) has proxies send their next requests elsewhere, and waits until they have left.
//   - Shutdown(context.Context) error closes the listeners, answers the requests that have arrived, and closes the
//     connections: at once when the context ends.
//   - Close() error closes everything at once, and waits for the calls of the store.
//
// The fields of [Limits], with their defaults, are
//
//   - RequestTimeout, from a request's arrival to its answer (2 s); MessageTimeout, for a message to arrive whole, and
//     for a TLS handshake (10 s); WriteTimeout, for a client to take an answer (10 s); IdleTimeout, for a connection
//     without requests (none);
//   - MaxConns, the connections (65536, or what the open file limit allows); MaxInFlight, the requests under way on one
//     connection (512); MaxRequests, those of all (65536);
//   - MaxUntaken, the bytes of answers that wait for their clients, and MaxHeld, those of requests (256 MiB each).
//
// # One connection
//
// A request that the store answers from memory ([store.NonBlocking]) is carried out by the goroutine that reads the
// connection. One that the store only begins ([store.AsyncStore]) is answered by whoever learns of its end. Any other
// is handed to a worker; those that arrive together share one, if the store is a [store.Batcher]. Answers go out when
// they are ready, in any order. Requests for one session id are carried out one after the other, in the order in which
// they came.
package server
