package interop

import (
	"bufio"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	wireclient "github.com/distcache/distcache/wire/client"
)

// TestDashboard lets Prometheus scrape three nodes and a proxy, and compares the results of the Grafana dashboard's
// queries with what the clients did. Each step builds on the previous one.
func TestDashboard(t *testing.T) {
	needs(t, "prometheus")
	t.Parallel()
	s := startMonitoredSite(t)
	s.warmUp()
	d := openDashboard(t, s.targets)
	s.checkHealthy(d)
	s.checkTraffic(d)
	s.checkRefusals(d)
	s.checkEvictions(d)
	s.checkEveryPanel(d)
	s.checkFailover(d)
	s.checkOutage(d)
}

const (
	siteKeyLimit = 100 // the value of -sessions
	// patientTimeout is the value of -timeout, with which no request times out on a slow machine.
	patientTimeout = "1m"
)

// These are the values of the panel "Serving".
const (
	tileDown     = -1
	tileNotReady = 0
	tileServing  = 1
)

// These keys have the 32 bytes of stunnel's session IDs. The first is stored both as a session and as a record.
var storedKey, missingKey = strings.Repeat("s", 32), strings.Repeat("m", 32)

// A monitoredSite is a cluster with one proxy. All of its processes have an admin address for Prometheus.
type monitoredSite struct {
	testCluster
	t       *testing.T
	targets []scrapeTarget
	own     *wireclient.Client // a client of the proxy in distcache's own protocol
	readers []reader

	nodeRedis string // the address at which n1 serves Redis clients
}

// A reader is an application that reads keys in one protocol from one process.
type reader struct {
	job, instance, protocol string
	reads, storedReads      int // the number of all reads, and of the reads of storedKey
	// get returns an error if the request has failed. A miss is no failure.
	get func(key string) error
}

// read sends the requests of r. If the machine stalls for seconds, the proxy takes its servers for dead and fails some
// requests. The dashboard must then show those failures.
func (r reader) read() (hits, failed int) {
	for i := range r.reads {
		key := missingKey
		if i < r.storedReads {
			key = storedKey
		}
		if r.get(key) != nil {
			failed++
		} else if key == storedKey {
			hits++
		}
	}
	return hits, failed
}

func startMonitoredSite(t *testing.T) *monitoredSite {
	free, err := procs.FreeAddresses(6)
	testutil.OK(t, err)
	nodeAdmins, proxyAdmin, proxyOwn, nodeRedis := free[:3], free[3], free[4], free[5]
	s := &monitoredSite{t: t, nodeRedis: nodeRedis}
	cfg := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	s.nodes, err = daemons.NewCluster(cfg, 3, "-sessions", fmt.Sprint(siteKeyLimit), "-timeout", patientTimeout)
	testutil.OK(t, err)
	s.nodes.KillOnCleanup(t)
	for i, n := range s.nodes {
		n.Command = append(n.Command, "-admin", "IP:"+nodeAdmins[i])
		s.targets = append(s.targets, scrapeTarget{"distcache", n.Name, nodeAdmins[i]})
	}
	s.nodes[0].Command = append(s.nodes[0].Command, "-redis", "IP:"+nodeRedis)

	at := freeEndpoints(t)
	flags := append(at.flags(), "-listen", "IP:"+proxyOwn, "-admin", "IP:"+proxyAdmin, "-timeout", patientTimeout)
	proxy := s.nodes.Proxy("web1", bin, flags...)
	proxy.KillOnCleanup(t)
	testutil.OK(t, proxy.Start())
	s.proxies, s.places = []*procs.Process{proxy}, []endpoints{at}
	s.targets = append(s.targets, scrapeTarget{"distcache-proxies", proxy.Name, proxyAdmin})
	s.ensureRunning(t)

	s.own, err = wireclient.New("IP:"+proxyOwn, wireclient.WithTimeout(testutil.Timeout))
	testutil.OK(t, err)
	t.Cleanup(func() { s.own.Close() })
	testutil.Eventually(t, "a session is stored", func() bool {
		err := s.own.Add(t.Context(), []byte(storedKey), []byte("v"), time.Hour)
		return err == nil || errors.Is(err, wire.MatchingSession)
	})
	s.set(storedKey)

	s.readers = []reader{
		{"distcache", "n1", "redis", 200, 180, redisGetter(nodeRedis)},
		{"distcache-proxies", "web1", "redis", 160, 120, redisGetter(at.redis)},
		{"distcache-proxies", "web1", "own protocol", 120, 60, s.getSession},
		{"distcache-proxies", "web1", "memcached", 80, 20, memcachedGetter(at.memcached)},
		{"distcache-proxies", "web1", "sessiond", 50, 20, stunnelGetter(at.sessiond)},
	}
	return s
}

// set stores a record through the proxy.
func (s *monitoredSite) set(key string) {
	testutil.Eventually(s.t, "a record is stored", func() bool {
		return redisCommand(s.places[0].redis, "SETEX", key, "3600", "v") == "OK"
	})
}

// warmUp causes a hit and a miss in each protocol. Some counters appear with their first event, which rate cannot see.
func (s *monitoredSite) warmUp() {
	for _, r := range s.readers {
		testutil.Until(s.t, func() error { return errors.Join(r.get(storedKey), r.get(missingKey)) })
	}
}

func (s *monitoredSite) checkHealthy(d *dashboard) {
	d.waitForValues("Serving", lines{"n1": tileServing, "n2": tileServing, "n3": tileServing, "web1": tileServing})
	s.waitForLeaderTiles(d)
}

// waitForLeaderTiles waits until the panel "Leader" shows exactly the running nodes, with their present roles.
func (s *monitoredSite) waitForLeaderTiles(d *dashboard) {
	d.waitUntil("Leader", func(shown lines) error {
		want := make(lines)
		for _, n := range s.nodes {
			if n.Running() {
				want[n.Name] = 0
			}
		}
		want[s.waitForLeader(s.t).Name] = 1
		if !maps.Equal(shown, want) {
			return fmt.Errorf("want %v", want)
		}
		return nil
	})
}

func (s *monitoredSite) checkTraffic(d *dashboard) {
	rates, hitRatios, failures := make(lines), make(lines), make(lines)
	for _, r := range s.readers {
		hits, failed := r.read()
		rates[r.job+": "+r.protocol] = rateOf(r.reads)
		hitRatios[r.instance+" "+r.protocol] = float64(hits) / float64(r.reads-failed)
		failures[r.job+": "+r.protocol+" failed"] = rateOf(failed)
	}
	d.waitForScrapes("n1", "web1")
	d.waitForValues("Requests by protocol", rates)
	d.waitForValues("Requests by operation", lines{
		"distcache-proxies: get":       rates["distcache-proxies: own protocol"],
		"distcache-proxies: redis get": rates["distcache-proxies: redis"],
		"distcache: redis get":         rates["distcache: redis"],
	})
	d.waitForValues("GET hit ratio", hitRatios)
	d.waitForValues("Failed and refused requests", failures)
	d.waitUntil("Latency, 99th percentile", func(shown lines) error {
		for _, name := range []string{"get", "redis", "memcached", "sessiond"} {
			if isPositive := shown["distcache-proxies: "+name] > 0; !isPositive {
				return fmt.Errorf("want a latency for %s", name)
			}
		}
		return nil
	})
}

// checkRefusals sends a burst of forbidden commands. They are the node's first refusals.
func (s *monitoredSite) checkRefusals(d *dashboard) {
	const refusals = 20
	for range refusals {
		if reply := redisCommand(s.nodeRedis, "FLUSHDB"); !strings.Contains(reply, "FORBIDDEN") {
			s.t.Fatalf("FLUSHDB: %s", reply)
		}
	}
	d.waitForValues("Failed and refused requests", lines{"distcache: redis refused": rateOf(refusals)})
}

// checkEvictions overfills the store. All three nodes count each eviction, and the dashboard must show it once.
func (s *monitoredSite) checkEvictions(d *dashboard) {
	stored := func() int {
		status, err := s.waitForLeader(s.t).Status(s.t.Context())
		testutil.OK(s.t, err)
		return status.Sessions
	}
	d.waitForValues("Evictions", lines{"distcache: total": 0})
	const added = 2 * siteKeyLimit
	written := stored() + added
	for i := range added {
		s.set(fmt.Sprint("page", i))
	}
	testutil.Eventually(s.t, "the excess is evicted", func() bool { return stored() <= siteKeyLimit })
	left := stored()
	d.waitForValues("Evictions", lines{"distcache: total": rateOf(written - left)})
	d.waitForValues("Capacity in use", lines{"distcache: keys": float64(left) / siteKeyLimit})
}

// checkEveryPanel checks that Prometheus accepts every query, and that no panel shows another program.
func (s *monitoredSite) checkEveryPanel(d *dashboard) {
	for _, p := range d.Panels {
		for legend := range d.read(p) {
			if strings.Contains(legend, "prometheus") {
				s.t.Errorf("the panel %q shows %q", p.Title, legend)
			}
		}
	}
}

func (s *monitoredSite) checkFailover(d *dashboard) {
	old := s.waitForLeader(s.t)
	old.Kill()
	want := lines{"n1": tileServing, "n2": tileServing, "n3": tileServing, "web1": tileServing}
	want[old.Name] = tileDown
	d.waitForValues("Serving", want)
	s.waitForLeaderTiles(d)
}

func (s *monitoredSite) checkOutage(d *dashboard) {
	// Requests are meant to fail now, and need not take a minute to do so.
	proxy := s.proxies[0]
	testutil.OK(s.t, proxy.Stop())
	proxy.Command[slices.Index(proxy.Command, patientTimeout)] = "1s"
	testutil.OK(s.t, proxy.Start())

	s.waitForLeader(s.t).Kill()
	want := lines{"web1": tileNotReady}
	for _, n := range s.nodes {
		want[n.Name] = tileDown
		if n.Running() {
			want[n.Name] = tileNotReady
		}
	}
	d.waitForScrapes("web1")
	d.waitForValues("Serving", want)

	// stunnel's protocol has no response for a failure.
	readers := slices.DeleteFunc(slices.Clone(s.readers), func(r reader) bool {
		return r.instance != "web1" || r.protocol == "sessiond"
	})
	fail := func(n int) {
		var requests sync.WaitGroup
		for _, r := range readers {
			for range n {
				requests.Go(func() {
					if r.get(storedKey) == nil {
						s.t.Errorf("%s: a request has succeeded without a quorum", r.protocol)
					}
				})
			}
		}
		requests.Wait()
	}
	fail(1) // as in warmUp
	d.waitForScrapes("web1")
	const failures = 50
	fail(failures)
	for _, r := range readers {
		d.waitForValues("Failed and refused requests", lines{r.job + ": " + r.protocol + " failed": rateOf(failures)})
	}
}

func (s *monitoredSite) getSession(key string) error {
	_, err := s.own.Get(s.t.Context(), []byte(key))
	if errors.Is(err, wire.NotOK) {
		return nil
	}
	return err
}

func redisGetter(at string) func(key string) error {
	return func(key string) error {
		if reply := redisCommand(at, "GET", key); reply != "v" && reply != "nil" {
			return errors.New(reply)
		}
		return nil
	}
}

func memcachedGetter(at string) func(key string) error {
	return func(key string) error {
		conn, err := net.Dial("tcp", at)
		if err != nil {
			return err
		}
		defer conn.Close()
		conn.SetDeadline(time.Now().Add(testutil.Timeout))
		fmt.Fprintf(conn, "get %s\r\n", key)
		line, err := bufio.NewReader(conn).ReadString('\n')
		if line != "END\r\n" && !strings.HasPrefix(line, "VALUE ") {
			return errors.Join(errors.New(line), err)
		}
		return nil
	}
}

// stunnelGetter returns a function that sends a GET of stunnel's protocol until it gets a response. The server drops
// requests that have waited too long, and does not count them as served.
func stunnelGetter(at string) func(key string) error {
	return func(key string) error {
		conn, err := net.Dial("udp", at)
		if err != nil {
			return err
		}
		defer conn.Close()
		const version, get, resendAfter = 1, 1, 5 * time.Second
		for range testutil.Timeout / resendAfter {
			conn.SetDeadline(time.Now().Add(resendAfter))
			conn.Write(append([]byte{version, get, 0, 0}, key...))
			if _, err = conn.Read(make([]byte, 1024)); !errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
		}
		return err
	}
}
