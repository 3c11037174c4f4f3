// Package resp implements a Redis-compatible server on top of any [store.Records]. It accepts RESP2, RESP3 and inline
// commands.
//
// Create a [Server] with [New], call [Server.Serve] for each listener, and stop the server with [Server.Shutdown] or
// [Server.Close]. The caller owns the store and closes it after the server has stopped.
//
// The server supports strings, bitmaps, hashes, lists, sets, sorted sets, streams, transactions, Lua scripts,
// functions, publish/subscribe, keyspace notifications, client-side caching and Redis Sentinel's protocol. In the
// repository, docs/reference/redis-commands.md lists the commands, and docs/reference/differences.md explains the
// differences from Redis. This documentation calls a Redis key with its value and TTL a record.
//
// # Ordering
//
// The commands of one connection take effect, and receive their replies, in the order in which they were sent.
// Consecutive commands in a pipeline share one commit to the store where possible.
//
// # Implementation
//
// A command passes through these files:
//
//   - parser.go splits the received bytes into arguments.
//   - conn.go looks the command up, checks permissions, and queues the command if a MULTI is open.
//   - commands.go holds the command table.
//   - dispatch.go hands the command to package internal/engine/keyspace, which executes each command, transaction or
//     script atomically. Simple reads and writes of a string in database 0 take a fast path of one store request.
//   - call.go calls the command's handler. The handlers of the data commands are in package internal/command, which
//     explains how to add a command. The cmd_*.go files hold the handlers that need the connection or the server.
//
// outage.go lets commands wait while the store does not respond.
//
// subscriber.go and tracking.go push messages and invalidations to clients, as package internal/engine/hub reports
// events. Package internal/engine/serve manages the listeners and connections.
package resp
