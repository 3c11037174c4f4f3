// Package endurance tests that a cluster under a long, steady, mixed load neither leaks resources nor loses writes. It
// has only tests, and "make endurance" runs the long one.
//
// Three nodes with TLS and -seal, and one proxy, serve sessions, rewrites, short TTLs, a queue, a stream, messages,
// scripts and short connections. The run has six periods, and a node restarts between any two. Node n1 and the proxy
// never restart, because a restart would hide a leak.
package endurance
