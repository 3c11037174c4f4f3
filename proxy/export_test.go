package proxy

import (
	"testing"

	"github.com/distcache/distcache/internal/base/hostcache"
)

// UseResolver replaces the system's resolver until the test ends. The test must not be parallel.
func UseResolver(t *testing.T, r Resolver) {
	system := hosts
	hosts = hostcache.New(r, nil)
	t.Cleanup(func() {
		hosts.Close()
		hosts = system
	})
}
