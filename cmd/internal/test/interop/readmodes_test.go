package interop

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

const (
	readsPerPage  = 91 // the number of round trips of a WordPress page
	pagesPerRoute = 50
)

// A pageRoute is one way in which a web server reaches its cache, with the measurements for it.
type pageRoute struct {
	mode, name   string
	conn         *workload.Conn
	pageTimes    []time.Duration
	missedWrites int
}

// TestReadModes prints how long a page of sequential reads takes in each -reads mode and with Redis, and how often a
// client misses its own write. It fails if that happens in the default mode. It does not run in parallel with other
// tests, which would distort the times.
func TestReadModes(t *testing.T) {
	needs(t, "redis-server")
	routes := []*pageRoute{newPageRoute(t, "Redis", "direct", originals(t).place().redis)}
	for _, mode := range []string{"linearizable", "leader", "local"} {
		routes = append(routes, startReadMode(t, mode)...)
	}
	// The routes take turns, so that a busy moment of the machine affects all of them.
	for range pagesPerRoute {
		for _, route := range routes {
			route.loadPage(t)
		}
	}
	var table strings.Builder
	fmt.Fprintf(&table, "%-13s %-9s %10s %10s  %s\n", "-reads", "route", "median", "p90", "own writes missed")
	for _, route := range routes {
		route.readOwnWrites(t)
		fmt.Fprintf(&table, "%-13s %-9s %7.1f ms %7.1f ms  %d of %d\n", route.mode, route.name,
			route.milliseconds(50), route.milliseconds(90), route.missedWrites, pagesPerRoute)
		if route.mode == "linearizable" && route.missedWrites > 0 {
			t.Errorf("a client of the %s missed its own writes in the default mode", route.name)
		}
	}
	t.Logf("a page of %d reads in sequence:\n%s", readsPerPage, &table)
}

// startReadMode starts three nodes with the given -reads mode, and a proxy whose list starts with a follower.
func startReadMode(t *testing.T, mode string) []*pageRoute {
	config := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	nodes, err := daemons.NewCluster(config, 3, "-reads", mode, "-timeout", "60s")
	testutil.OK(t, err)
	nodes.KillOnCleanup(t)
	addresses := make(map[*daemons.Server]string)
	for _, node := range nodes {
		addresses[node] = freeAddress(t)
		node.Command = append(node.Command, "-redis", "IP:"+addresses[node])
	}
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	leader, err := daemons.Start(ctx, nodes)
	testutil.OK(t, err)
	followers := nodes.Without(leader)
	proxyAddress := freeAddress(t)
	proxy := append(followers, leader).Proxy("proxy", bin, "-redis", "IP:"+proxyAddress, "-timeout", "60s")
	proxy.KillOnCleanup(t)
	testutil.OK(t, proxy.Start())
	return []*pageRoute{
		newPageRoute(t, mode, "proxy", proxyAddress),
		newPageRoute(t, mode, "leader", addresses[leader]),
		newPageRoute(t, mode, "follower", addresses[followers[0]]),
	}
}

// newPageRoute connects to a Redis port, and stores the keys of the page.
func newPageRoute(t *testing.T, mode, name, at string) *pageRoute {
	store := []string{"MSET"}
	for i := range readsPerPage {
		store = append(store, strconv.Itoa(i), strings.Repeat("x", 500))
	}
	testutil.Eventually(t, at+" has the page's keys", func() bool {
		return redisCommand(at, store...) == "OK" && redisCommand(at, "EXISTS", "0") == "1"
	})
	return &pageRoute{mode: mode, name: name, conn: workload.NewConn(testutil.Dial(t, "tcp", at), testutil.Timeout)}
}

func (r *pageRoute) loadPage(t *testing.T) {
	start := time.Now()
	for i := range readsPerPage {
		_, err := r.conn.Do("GET", strconv.Itoa(i))
		testutil.OK(t, err)
	}
	r.pageTimes = append(r.pageTimes, time.Since(start))
}

// readOwnWrites counts how often a GET directly after a SET returns an older value.
func (r *pageRoute) readOwnWrites(t *testing.T) {
	for i := range pagesPerRoute {
		_, err := r.conn.Do("SET", r.name, strconv.Itoa(i))
		testutil.OK(t, err)
		value, err := r.conn.Do("GET", r.name)
		testutil.OK(t, err)
		if value != strconv.Itoa(i) {
			r.missedWrites++
		}
	}
}

// milliseconds returns a percentile of the page times.
func (r *pageRoute) milliseconds(percentile int) float64 {
	slices.Sort(r.pageTimes)
	return r.pageTimes[len(r.pageTimes)*percentile/100].Seconds() * 1000
}
