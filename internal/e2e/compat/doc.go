// Package compat tests backward compatibility with earlier releases: programs written against them still compile and
// run, their stored data can be opened, and their nodes work in one cluster with current nodes. It contains only tests.
//
// testdata has one directory per recorded release, named after its commit:
//
//	*.tar.bz2  data directories and backups, filled by contents_test.go, keyspace_test.go, wide_test.go and
//	           access_test.go
//	names      flags, settings, routes, JSON fields, metrics and exit statuses
//	api        the exported Go API
//
// Run "make record COMMIT=…" to add a release. This is not needed if the release changes no format and adds no names.
package compat
