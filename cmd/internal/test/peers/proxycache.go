package main

import (
	"fmt"

	"github.com/distcache/distcache/cmd/internal/admin"
)

// cachedDB is the database that the proxies cache in the benchmarks that measure their caches.
const cachedDB = 2

// proxyCacheLevel is the cluster level from which a database can be cached.
const proxyCacheLevel = 18

// turnOnProxyCache lets the proxies of s cache cachedDB. It does nothing unless s is a cluster that supports that.
func (l *lab) turnOnProxyCache(s *system) {
	if s.nodes == nil {
		return
	}
	leader := s.leader().Admin()
	defer leader.Close()
	status, err := leader.Status(l.ctx)
	l.check(err)
	if status.ReadsLevel < proxyCacheLevel {
		return
	}
	request := admin.LimitRequest{DB: new(uint8(cachedDB)), ProxyCache: new(true)}
	if _, err := leader.Limits(l.ctx, &request); err != nil {
		l.check(fmt.Errorf("cannot turn on the proxies' cache: %w", err))
	}
}
