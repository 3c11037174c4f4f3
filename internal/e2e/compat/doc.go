// Package compat holds this build to what earlier releases promised: programs written against them compile and run,
// what they have stored opens, and their nodes serve in one cluster with those of today. It has tests only.
//
// testdata has a directory for each recorded release, named after its commit:
//
//	*.tar.bz2  data directories and backups, as contents_test.go and keyspace_test.go fill them
//	names      flags, settings, routes, JSON fields, metrics and exit statuses
//	api        the exported Go API
//
// "make record COMMIT=…" adds one. A release that changes no format and adds no names needs none.
package compat
