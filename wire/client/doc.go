// Package client is a Go client for the distcache protocol.
//
// Most programs need only a [Client], created with [Dial]. A Client multiplexes the requests of any number of
// goroutines over one connection, and reconnects when the connection is lost. It implements the interfaces of package
// store, with methods for sessions (immutable values with a TTL) and for records (versioned values that can be
// replaced).
//
// A [Conn] is the lower-level type underneath a Client: a single connection that never reconnects or retries. Use it to
// build proxies and tools that manage connections themselves.
//
// # Errors
//
// A response from the server is returned as a [wire.Status], such as [ErrNotFound]. Other errors say whether the
// request is safe to retry: after [ErrNotSent] it never reached the server, while after [ErrLost] it may have been
// executed. Test errors with errors.Is.
package client
