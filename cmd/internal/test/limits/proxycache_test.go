package limits

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
	"github.com/distcache/distcache/wire"
)

// TestProxyCacheStaysWithinItsMemory has a proxy in a small cgroup cache keys of mixed sizes, which take more than ten
// times the size of its cache, and more than its memory.
func TestProxyCacheStaysWithinItsMemory(t *testing.T) {
	if os.Getenv("DISTCACHE_LIMITS") == "" {
		t.Skip("run make limits")
	}
	const proxyMemory, totalBytes = 128 << 20, 160 << 20
	group := parentCgroup(t).limitedChild(t, "caching-proxy", proxyMemory)
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client")
	testutil.OK(t, err)
	nodes, err := daemons.NewCluster(daemons.Config{Program: []string{bin + "/dc_server"}, Dir: t.TempDir()}, 1)
	testutil.OK(t, err)
	nodes.KillOnCleanup(t)
	leader, err := daemons.Start(t.Context(), nodes)
	testutil.OK(t, err)
	node := leader.Admin()
	defer node.Close()
	_, err = node.Limits(t.Context(), &admin.LimitRequest{DB: new(uint8(0)), ProxyCache: new(true)})
	testutil.OK(t, err)

	at, err := procs.FreeAddresses(2)
	testutil.OK(t, err)
	p := nodes.Proxy("proxy", bin, "-redis", at[0], "-admin", at[1])
	p.Command = group.command(p.Command...)
	p.KillOnCleanup(t)
	testutil.OK(t, p.Start())
	var conn *workload.Conn
	testutil.Until(t, func() (err error) {
		conn, err = workload.Dial(at[0], testutil.Timeout)
		return err
	})
	defer conn.Close()

	sizes := []int{10, 100, 1000, 10_000, 100_000}
	for i, stored := 0, 0; stored < totalBytes; i++ {
		key, value := fmt.Sprint("key", i), strings.Repeat("x", sizes[i%len(sizes)])
		_, err := conn.Do("SET", key, value)
		testutil.OK(t, err)
		for range 3 {
			if got, err := conn.Do("GET", key); got != value {
				t.Fatalf("GET %s: got %d bytes and the error %v, want %d bytes", key, len(got), err, len(value))
			}
		}
		stored += len(value)
	}
	group.wantNoKills(t, "the proxy")
	address, err := wire.ParseAddress("IP:" + at[1])
	testutil.OK(t, err)
	proxy := admin.NewClient(address.Dial)
	defer proxy.Close()
	status, err := proxy.Proxy(t.Context())
	testutil.OK(t, err)
	usage, err := p.Usage()
	testutil.OK(t, err)
	t.Logf("the proxy's cache: %+v; its process: %+v", status.Cache, usage)
	if c := status.Cache; c == nil || c.Hits == 0 || c.Bytes > c.MaxBytes || 10*c.MaxBytes > totalBytes {
		t.Error("want hits, and a cache within a tenth of the keys' size")
	}
}
