// Package frontend sets up the client-facing servers that dc_server and dc_client share. It serves one store over the
// distcache, memcached, Redis and stunnel (sessiond) protocols.
//
// A program registers the flags with [Flags] and then calls the methods of [Servers] in order: Listen before dropping
// privileges, Open once the store is available, Serve, and finally Announce and Shutdown.
package frontend
