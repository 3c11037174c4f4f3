// Package resumecheck tests whether TLS servers resume each other's sessions, and if they do not, finds the most likely
// cause. It connects as an ordinary TLS client, so nothing needs to be installed on the servers.
package resumecheck
