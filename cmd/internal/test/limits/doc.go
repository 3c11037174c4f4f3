// Package limits tests that no command exhausts the memory of dc_server or dc_client. It has only tests.
//
// "make test" checks that every Redis and memcached command has a case. "make limits" sends each case from 100 clients
// to real processes with -memory-limit 256MiB. It also runs TestSizedCluster, in which nodes with real memory limits
// store more data than they have memory. In the tests whose names begin with TestFull, the keys fill those limits. In
// those with Crowd in their names, thousands of clients need memory at once.
//
// "make limits RUN=TestSizedCluster SEED=7" runs that test alone. The seed, by default 1, shuffles writes, expiry,
// eviction, a flush, a restore, a compaction, a new key ring, a restart and a join. The kernel must kill no node, and
// the data must match a model. DISTCACHE_BIN=DIR selects another build's programs. docs/internals/testing.md says what
// the test needs.
package limits
