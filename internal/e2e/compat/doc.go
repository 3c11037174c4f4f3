// Package compat tests backward compatibility: programs that follow the last release's manual still compile and run,
// that release's nodes work in one cluster with current nodes, and the stored data of every release can be opened. It
// contains only tests.
//
// testdata has one directory per release, named after its commit:
//
//	*.tar.bz2  data directories and backups, filled by contents_test.go, keyspace_test.go, wide_test.go and
//	           access_test.go
//	names      flags, settings, routes, JSON fields, metrics and exit statuses
//	api        the exported Go API
//
// Only the last release has the files names and api, and they list only what its manual shows; see manual_test.go. To
// remove a name on purpose, delete its line, and say so in the upgrade notes.
//
// Run "make record COMMIT=…" to add a release.
package compat
