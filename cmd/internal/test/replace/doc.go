// Package replace tests the procedure "Replace all machines" of the operations guide on a large, busy cluster. It has
// only tests, and "make replace" runs them.
//
// Three nodes with TLS store logins of 1 KiB, which users rewrite through two proxies. The first join is slowed, so
// that it outlasts one write per five logins, and half as many log entries. No request may fail, no login may be lost,
// and each new node must get exactly one copy of the state file.
package replace
