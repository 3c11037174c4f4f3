// Package frontend has the listeners for clients that dc_server and dc_client share: distcache's own protocol, and
// those of memcached, Redis and stunnel, over one store. A program adds [Flags] to its own, and goes through the stages
// of [Servers]: Listen while it may still be root, Open when the store is there, Serve, and in the end Announce and
// Shutdown.
package frontend
