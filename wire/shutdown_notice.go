package wire

// Farewell is an id in a HAVE by which a client asks to be told when the server is about to stop: then the server
// answers that HAVE once more, with [Disconnected]. The client sends its next requests elsewhere and closes the
// connection when all its requests are answered. No session has an id of this length, so any server answers NotOK
// first, also one that does not know the question. Who asks is taken for a proxy, and may have more requests under way.
//
// With the first answer a server tells what it can do: behind the status comes one byte, the number of operations of
// [ClassState] that it knows. A server that does not say may know the first four, or none. One that knows an operation
// answers it [UnknownRequest] if its store can't do that, or not yet.
const Farewell = "distcache: please answer this a second time when you are about to stop"
