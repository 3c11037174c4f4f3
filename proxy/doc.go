// Package proxy is a session store that keeps nothing itself: it asks servers. Behind the listener of package
// wire/server it is dc_client, the local proxy that thousands of short connections share one connection to a server
// through.
//
//	p, err := proxy.New(proxy.Config{Servers: []proxy.Server{proxy.At(first), proxy.At(second)}})
//	...
//	s, err := server.New(server.Config{Store: p, Limits: server.Limits{RequestTimeout: 3 * time.Second}})
//	...
//	p.Close() // after s
//
// # Servers
//
// One server is used at a time: the most preferred one that can answer. The proxy keeps a connection to each of the
// others too, so that it knows whether they are there before it needs them. A server is
//
//   - down: there is no connection on which it has answered;
//   - waiting: it answers, but not requests that need its sessions, for instance because its cluster has no leader;
//   - ready: it has lately answered such a request.
//
// Two probes tell these states apart. A ping is a HAVE of an empty id, which no session can have. A server answers a
// ping at once, so a server that does not is frozen or cut off. A question is a HAVE of a random id: to answer it, a
// server needs what it needs for clients' requests.
//
// About once a second the proxy also asks each server whom it had better ask
// ([github.com/distcache/distcache/wire.WhomToAsk]). If the server that would be used names another that is ready, that
// one is used: a node names its leader, which answers without asking on.
//
// [Proxy.SetServers] changes the servers while requests are under way, and [Names] does so when a host's name leads
// elsewhere.
//
// # Leaving a server
//
// The proxy leaves a server whose connection is lost at once. When a server owes answers and sends none, the proxy
// pings it, on the same connection and on a second one. Without an answer on either, the proxy leaves the server. With
// an answer on the second only, the second connection replaces the first. The proxy leaves a waiting server only for
// one that has answered a question since the trouble began: while a whole cluster waits for an election, the proxy
// stays where it is and waits too. When no server has become ready for about [Config.Timeout], requests are no longer
// worth the wait: all are answered Disconnected, at once, until a server answers a question.
//
// Requests that are under way on a server that is left are sent to the next one. A node that has carried out a write
// already answers it then as it did before: the proxy registers as a client, and gives each write an identity (see
// [github.com/distcache/distcache/wire.OpOnce]). A write under way without one may have been carried out, and is
// answered [github.com/distcache/distcache/wire.Disconnected], unless the connection is still there and the answer
// comes in time: servers of the first release know no identities, nor do those that keep sessions in memory only.
// A resent write that the next server refuses, for instance because its disk is full, is answered Disconnected too: the
// first attempt may have been applied. Without any server, everything is answered Disconnected, at once.
//
// A server that is preferred to the one in use is used again when it is ready; requests under way on the other server
// end there. Each time that a server has to be left soon after that, the proxy waits longer before it is used again.
package proxy
