package codec

// Farewell is a reserved session ID with which a client subscribes to the server's shutdown notice. The client sends
// the ID in a HAVE request. The ID is too long for a real session, so every server responds NotOK at first.
//
// When the server is about to stop, it responds to the same HAVE a second time, with [wire.Disconnected]. The client
// should then send new requests elsewhere, and close the connection once its requests in flight have completed. The
// server treats a subscribed client as a proxy and allows it more requests in flight.
//
// The first response also advertises the server's capabilities. One byte after the status gives the number of
// [wire.ClassState] operations that the server knows. A server that omits the byte supports either the first four
// operations or none. If the server knows an operation but its store does not support it, the server responds
// [wire.UnknownRequest].
const Farewell = "distcache: please answer this a second time when you are about to stop"
