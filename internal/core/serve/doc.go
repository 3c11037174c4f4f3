// Package serve has what all listeners have in common, whatever protocol they speak: it accepts connections within
// limits, reads requests, has them carried out, writes the answers, and shuts down without dropping a request.
//
// A protocol brings two things. A [Session], one for each connection, takes requests off the bytes that have arrived. A
// [Request] is a request that is carried out while the connection goes on; it encodes its own answer:
//
//	open := func(c *serve.Conn) serve.Session { return &session{c} }
//	s, err := serve.New(serve.Config{Open: open, MaxMessage: 1 << 20})
//	...
//	func (s *session) Next(b []byte) (taken int, err error) {
//		... parse one request off b; 0 bytes are taken when it is not whole ...
//		s.conn.Answer(reply)             // what is known at once
//		s.conn.Begin(request, key)       // what has to wait: for a disk, for others
//	}
//
// # Order
//
// Requests that were begun under one key are carried out one after the other, in the order in which they came; those
// that wait can be carried out together ([Joiner]). All others are carried out at the same time. Answers go out as they
// are ready, or with [Config.Ordered] in the order of the requests, for protocols whose answers have no number.
// [Conn.Drain] waits for all earlier requests. [Conn.Suspend] holds back later requests while one blocks.
//
// Clients whose answers come in order may send all their requests before they read an answer. So their connections are
// read on while answers wait to be taken, as far as [Limits].MaxUntaken allows.
//
// Large answers for which there is no room wait until clients have taken those before ([Call.HasRoom]). Meanwhile
// nothing is kept: the store is asked again.
//
// # Who runs what
//
// One goroutine, a worker, reads a connection and calls Session.Next. Another worker carries a request out, or several
// that have arrived together ([Batched]). With [Config.Inline], for stores that call back, the goroutine that begins a
// request carries it out, and the request ends on the goroutine that the store calls back. No goroutine is kept for
// writing: the one that ends a connection's last open request writes the answer. While others are open a worker does,
// and takes along all answers that are ready by then.
//
// # Whose memory
//
// The bytes that Next is given belong to the Conn, and are only lent: [Call.Keep] copies what a request needs later.
// Answers are appended to a buffer of the Conn. All this memory is pooled, and counted. A server may also share a
// budget with others ([SetBudget]), from which large messages, and the requests of its protocol, take their memory.
//
// # Bounds
//
// A peer's bytes are hostile. Bytes that break the protocol end the connection on which they arrive, and no other.
// [Limits] bound each wait for a peer, each queue and each size.
package serve
