// Package resp serves records to programs that speak to Redis: RESP2, RESP3 and inline commands, in front of any
// [store.Records]. docs/frontends.md lists what differs from Redis, with the reasons.
//
//	records := store.NewMemory(1000000)
//	s, err := resp.New(resp.Config{Store: records})
//	...
//	go s.Serve(l)        // for each listener
//	...
//	s.Shutdown(ctx)      // answers what was asked, then closes
//	records.Close()
//
// # From bytes to the store
//
// input.go takes a command's arguments off what has arrived. commands.go has the rows of all commands, and how to add
// one. The handler of a row (in strings.go, keys.go, hash.go and others) works on a call (call.go), which is a part of
// what package internal/core/keyspace carries out at one moment: the command, a transaction (transaction.go) or a script
// (script.go). carry.go begins a call. A string of database 0 is read and stored by one request, without all that.
//
// # Order
//
// The commands of a connection take effect, and are answered, in the order in which they were sent. Consecutive
// commands share a commit where possible: see package internal/core/keyspace. Package internal/core/serve describes the listener.
package resp
