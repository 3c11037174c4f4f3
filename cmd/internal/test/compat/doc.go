// Package compat tests backward compatibility: programs that follow the last release's manual still compile and run,
// that release's nodes work in one cluster with current nodes, and the stored data of every release can be opened. It
// contains only tests.
//
// testdata has one directory per release, named after its commit:
//
//	*.tar.bz2  data directories and backups, filled by contents_test.go, keyspace_test.go, wide_test.go and
//	           access_test.go
//	names      flags, settings, routes, JSON fields, metrics and exit statuses
//
// Only the last release has the file names, which lists only what its manual shows; see manual_test.go. To remove a
// name on purpose, delete its line, and say so in the upgrade notes.
//
// The last release's Go programs, and the Go names in its manual, come from the Git history; see programs_test.go and
// gonames_test.go. If a release's guide has a new function, call it in testdata/programs/guide.
//
// testdata/exported lists the names that the public packages export today; see public_test.go.
//
// Run "make record COMMIT=…" to add a release.
package compat
