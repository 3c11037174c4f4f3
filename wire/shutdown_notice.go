package wire

// Farewell is a reserved session ID. A client sends it in a HAVE request to subscribe to the server's shutdown notice.
// The ID is too long for a real session, so every server first responds NotOK, even a server that does not know it.
//
// When the server is about to stop, it responds to the same HAVE a second time, with [Disconnected]. The client should
// then send new requests elsewhere, and close the connection once its requests in flight have completed. The server
// treats a subscribed client as a proxy and allows it more requests in flight.
//
// The first response also advertises the server's capabilities: one byte after the status gives the number of
// [ClassState] operations that the server knows. A server that omits the byte supports either the first four operations
// or none. A server responds [UnknownRequest] to a known operation that its store does not support, or does not support
// yet.
const Farewell = "distcache: please answer this a second time when you are about to stop"
