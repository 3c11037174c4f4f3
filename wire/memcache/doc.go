// Package memcache implements a memcached-compatible server on top of any [store.Records]. It serves memcached's text,
// meta and binary protocols on the same port. A record is a memcached item: a key with its value, flags and TTL.
//
// Create a server with [New], call [Server.Serve] for each listener, and stop it with [Server.Shutdown] or
// [Server.Close]. The file docs/reference/differences.md in the repository lists the differences from memcached and the
// reasons for them.
//
// # Protocols
//
// The first byte that a client sends selects either the binary protocol or the text protocol, which includes the meta
// commands.
//
// # Ordering
//
// The requests of one connection take effect, and receive their responses, in the order in which they were sent.
// Consecutive pipelined requests share one commit where possible.
//
// # Implementation
//
// Each protocol has its own parser and response encoder (text.go, meta.go, binary.go). All three translate requests to
// the same set of commands (command.go), which are executed in the same way for every protocol (op.go).
package memcache
