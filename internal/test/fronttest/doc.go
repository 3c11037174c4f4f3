// Package fronttest has helpers for testing the Redis and memcached front ends. It provides recorded conversations that
// compare our responses with those of the real servers, stores whose timing a test controls, and connections that need
// no network.
package fronttest
