// Package limits tests that no command exhausts the memory of dc_server or dc_client. It has only tests.
//
// "make test" checks that every Redis and memcached command has a case. "make limits" sends each case from 100 clients
// to real processes with -memory-limit 256MiB. It also runs TestSizedCluster, in which nodes with real memory limits
// store more data than they have memory.
package limits
