// Package memcache serves records to programs that speak to memcached: its text, binary and meta protocols, all on one
// port, in front of any [store.Records]. docs/frontends.md lists what differs from memcached, with the reasons.
//
//	records := store.NewMemory(1000000)
//	s, err := memcache.New(memcache.Config{Store: records})
//	...
//	go s.Serve(l)        // for each listener
//	...
//	s.Shutdown(ctx)      // answers what was asked, then closes
//	records.Close()
//
// # Three protocols, one set of commands
//
// The first byte of a connection decides between text, which has the meta commands in it, and binary. Each protocol has
// a file that reads its requests and writes its answers (text.go, meta.go, binary.go). All of them make a command of a
// request (command.go), which is carried out in the same way whoever asked (op.go).
//
// # Order
//
// The requests of a connection take effect, and are answered, in the order in which they were sent. Consecutive
// requests share a commit where possible: see package internal/core/keyspace. Package internal/core/serve describes the listener.
package memcache
