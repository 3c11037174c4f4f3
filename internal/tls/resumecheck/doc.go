// Package resumecheck finds out whether TLS servers resume each other's sessions, and if not, what the likeliest cause is.
// It connects as any client does, and needs nothing on the servers.
package resumecheck
