// Package messages contains only a benchmark. It measures pub/sub and blocking commands on three nodes behind two
// proxies, and on one Redis server with appendfsync always. "make bench-messages" runs it.
package messages

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"

	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/internal/testkit/workload"
)

// A system is distcache or Redis, together with its results.
type system struct {
	t    *testing.T
	name string
	// producers is the address for PUBLISH and LPUSH, and consumers is the address for SUBSCRIBE and BRPOP.
	producers, consumers string
	processes            []*procs.Process
	proxies              []*procs.Process
	rows                 []string             // rows lists the names of the results in the order of their measurement.
	results              map[string][]float64 // results holds one value per round for each name in rows.
}

// TestMessages measures both systems in alternating rounds, and prints the median and the range of each result.
func TestMessages(t *testing.T) {
	rounds, _ := strconv.Atoi(os.Getenv("DISTCACHE_MESSAGES"))
	if rounds < 1 {
		t.Skip("run \"make bench-messages\" to enable this benchmark")
	}
	systems := []*system{startDistcache(t)}
	if _, err := exec.LookPath("redis-server"); err == nil {
		systems = append(systems, startRedis(t))
	} else {
		t.Log("redis-server is missing, so there is no comparison")
	}
	for order := slices.Clone(systems); len(systems[0].results[handoverRow]) < rounds; slices.Reverse(order) {
		for _, measure := range []func(*system){
			func(s *system) { s.measureFanOut(1) },
			func(s *system) { s.measureFanOut(100) },
			func(s *system) { s.measureFanOut(1000) },
			(*system).measurePipeline,
			(*system).measureHandover,
		} {
			for _, s := range order {
				measure(s)
			}
		}
	}
	for range min(rounds, maxIdleRounds) {
		measureIdle(systems)
	}
	report(systems)
}

func startDistcache(t *testing.T) *system {
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_client")
	testutil.OK(t, err)
	cfg := procs.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	nodes, err := procs.NewCluster(cfg, 3)
	testutil.OK(t, err)
	nodes.KillOnCleanup(t)
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	_, err = procs.Start(ctx, nodes)
	testutil.OK(t, err)
	free, err := procs.FreeAddresses(2)
	testutil.OK(t, err)
	s := &system{t: t, name: "distcache", producers: free[0], consumers: free[1]}
	for i, at := range free {
		proxy := nodes.Proxy(fmt.Sprint("proxy", i+1), bin, "-redis", "IP:"+at)
		proxy.KillOnCleanup(t)
		s.proxies = append(s.proxies, proxy)
	}
	s.processes = slices.Clone(s.proxies)
	for _, n := range nodes {
		s.processes = append(s.processes, &n.Process)
	}
	s.restartProxies()
	return s
}

func startRedis(t *testing.T) *system {
	free, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	host, port, _ := strings.Cut(free[0], ":")
	p := &procs.Process{Name: "redis", Command: []string{"redis-server", "--bind", host, "--port", port,
		"--dir", t.TempDir(), "--save", "", "--appendonly", "yes", "--appendfsync", "always"}}
	p.KillOnCleanup(t)
	testutil.OK(t, p.Start())
	s := &system{t: t, name: "Redis", producers: free[0], consumers: free[0], processes: []*procs.Process{p}}
	s.restartProxies()
	return s
}

// restartProxies starts or restarts the proxies, if there are any, and waits until both addresses accept writes.
func (s *system) restartProxies() {
	for _, p := range s.proxies {
		p.Kill()
		testutil.OK(s.t, p.Start())
	}
	for _, at := range []string{s.producers, s.consumers} {
		testutil.Until(s.t, func() error {
			conn, err := workload.Dial(at, testutil.Timeout)
			if err == nil {
				_, err = conn.Do("HSET", "ready", "at", at)
				err = errors.Join(err, conn.Close())
			}
			return err
		})
	}
}

// dial opens n connections to the address at. The returned function closes them.
func (s *system) dial(at string, n int) (conns []*workload.Conn, closeAll func()) {
	for range n {
		conn, err := workload.Dial(at, testutil.Timeout)
		testutil.OK(s.t, err)
		conns = append(conns, conn)
	}
	return conns, func() {
		for _, conn := range conns {
			conn.Close()
		}
	}
}

// record adds the value of one round to the result with the name row.
func (s *system) record(row string, value float64) {
	if s.results == nil {
		s.results = make(map[string][]float64)
	}
	if s.results[row] == nil {
		s.rows = append(s.rows, row)
	}
	s.results[row] = append(s.results[row], value)
}

// report prints a table with one column per system.
func report(systems []*system) {
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 3, ' ', 0)
	defer table.Flush()
	fmt.Fprint(table, "median (lowest to highest round)")
	for _, s := range systems {
		fmt.Fprint(table, "\t", s.name)
	}
	for _, row := range systems[0].rows {
		fmt.Fprint(table, "\n", row)
		for _, s := range systems {
			values, decimals := s.results[row], 2
			if median(values) >= 100 {
				decimals = 0
			}
			fmt.Fprintf(table, "\t%.[1]*[2]f (%.[1]*[3]f to %.[1]*[4]f)", decimals, median(values), slices.Min(values),
				slices.Max(values))
		}
	}
	fmt.Fprintln(table)
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }
