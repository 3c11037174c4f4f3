package main

import (
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestMemcachedDatabases checks that each -memcached listener serves the database that -memcached-db gives it.
func TestMemcachedDatabases(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		socket := filepath.Join(testutil.ShortDir(t), "cache")
		p := start(t, "-memory", "-timeout", longTimeout, "-redis", "IP:127.0.0.1:0", "-memcached", "IP:127.0.0.1:0",
			"-memcached", "UNIX:"+socket, "-memcached-db", "2,UNIX:"+socket+"=7")
		for address, value := range map[string]string{p.Logged["listening for clients of memcached"][0]: "2",
			socket: "7"} {
			memcached := fronttest.Dial(t, address)
			memcached.Send("add k 0 0 1\r\n" + value + "\r\n")
			memcached.Want("STORED\r\n")
		}
		redis := fronttest.Dial(t, p.Logged["listening for clients of Redis"][0])
		redis.Send("DBSIZE\r\nSELECT 2\r\nGET k\r\nSELECT 7\r\nGET k\r\n")
		redis.Want(":0\r\n+OK\r\n$1\r\n2\r\n+OK\r\n$1\r\n7\r\n")
	})
}
