package main

import (
	"strings"
	"testing"

	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/raftstore"
)

func TestCacheInTheStatusOfAProxy(t *testing.T) {
	var got strings.Builder
	printCache(&got, &proxy.CacheStatus{Databases: []int{1, 3}, Keys: 2, Bytes: 1 << 10, MaxBytes: 1 << 20, Hits: 85,
		Misses: proxy.CacheMisses{Cold: 1, WrittenOften: 2, Expiring: 3, TooLarge: 4, NoLease: 5}, Recalls: 6,
		DelaySeconds: 0.25, Late: 7})
	const want = "cache\tdatabases 1,3: 2 keys, 1.0 KiB of 1.0 MiB\n" +
		"hits\t85 of 100 keys read\n" +
		"misses\t1 cold, 2 written often, 3 expiring, 4 too large, 5 without a lease\n" +
		"recalls\t6, for which writes have waited 0.250 s; late 7 times\n"
	if got.String() != want {
		t.Errorf("got\n%s\nwant\n%s", &got, want)
	}
}

func TestLimitsShowTheProxyCache(t *testing.T) {
	table := databaseTable([]raftstore.Database{{DB: 1, Limit: raftstore.Limit{ProxyCache: true}}, {DB: 2}}, false, 200)
	for i, want := range []string{" PROXY CACHE", " on", " -"} {
		if !strings.HasSuffix(table[i], want) {
			t.Errorf("got the line %q, want it to end with %q", table[i], want)
		}
	}
}
