// Package rediscopy copies keys from one server of the Redis protocol to another, and compares two such servers. It is
// the library behind "dc_admin redis". Nobody else may write to either server while it works.
//
// A job first checks that the source has all keys (check.go), and that reading them evicts none (memory.go). A
// copy also checks that the target is another server (separate.go).
//
// Keys are read in batches with DUMP (dump.go). A small value is written with one command, and is compared by its dump.
// A large collection fits neither into one command nor into one reply of distcache. It is therefore read in pages, and
// turned into one command per element (elements.go, stream.go). Copy executes those commands, and Compare checks that
// both servers yield the same ones. A dump lacks memcached's client flags, which are read beside it (clientflags.go).
package rediscopy
