package interop

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/data/feed"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// The script of an application in testdata/outages takes a Redis port and a database number. It runs a receiver, such
// as a worker or a subscriber, and a sender, both with their libraries' default settings. It exits if the receiver
// does. For each number N on its standard input, it sends a job or message, and prints "accepted N" or "failed N". The
// receiver prints "done N".

// An outageApp is an application that TestOutages runs.
type outageApp struct {
	framework
	queue bool // whether the application is a job queue, which must not lose a job even if its server restarts
	// timesOut is true if the application's library gives up on a late reply, so that sending fails in an outage.
	timesOut bool
	// idleIn, if not empty, is the command in which the worker must be blocked in order to survive a restart, even of
	// Redis.
	idleIn string
}

// outageScript returns a framework that runs the named file from testdata/outages.
func outageScript(name, interpreter, file string, needs ...string) framework {
	command := []string{interpreter, filepath.Join("testdata", "outages", file)}
	return framework{name: name, command: command, needs: append(needs, interpreter)}
}

var celeryApp = outageApp{queue: true, framework: outageScript("Celery", "/usr/bin/python3", "celery_app.py",
	"/usr/share/doc/python3-celery", "/usr/share/doc/python3-redis")}

// nodeAppModules lists the npm modules of the applications for Node.js.
var nodeAppModules = []string{"bullmq@6.9.14", "ioredis@6.2.0", "redis@6.4.0", "socket.io@4.8.4",
	"socket.io-client@4.8.4", "@socket.io/redis-adapter@8.3.0"}

// outageApps returns the applications that are installed, and skips a subtest for each of the others.
func outageApps(t *testing.T) (installed []outageApp) {
	const python, doc = "/usr/bin/python3", "/usr/share/doc/"
	for _, a := range []outageApp{
		celeryApp,
		{framework: outageScript("RQ", python, "rq_app.py", doc+"python3-rq"), queue: true, idleIn: "blpop"},
		{framework: outageScript("Sidekiq", "/usr/bin/ruby", "sidekiq_app.rb", doc+"ruby-sidekiq"), queue: true,
			timesOut: true},
	} {
		t.Run(a.name+" is installed", func(t *testing.T) {
			needs(t, a.needs...)
			installed = append(installed, a)
		})
	}
	t.Run("Node.js libraries are installed", func(t2 *testing.T) {
		node := outageScript("", "node", "node_apps.js", "npm")
		node.modules = nodeAppModules
		needs(t2, node.needs...)
		node.installModules(t, t2)
		for _, name := range []string{"BullMQ", "socket.io", "ioredis", "node-redis"} {
			a := outageApp{framework: node, queue: name == "BullMQ"}
			a.name, a.command = name, append(slices.Clip(node.command), name)
			installed = append(installed, a)
		}
	})
	return installed
}

// An outage is a fault of distcache, together with the closest fault of Redis. Each function begins the fault, and
// returns the function that ends it.
type outage struct {
	name      string
	distcache func() (end func())
	redis     func() (end func())
	// restart is true if the fault closes the applications' connections and ends at once. There is no load meanwhile.
	restart bool
}

// TestOutages runs job queues and subscribers through outages of the whole cluster, each once through a proxy and once
// directly on a node. No application may exit, or lose a job or message that it has accepted.
//
// DISTCACHE_INTEROP_OUTAGE sets the length of the outages. If DISTCACHE_INTEROP_COMPARE is set, the applications also
// run on Redis, for the table that the test logs. The test does not run in parallel with other tests, because starting
// the applications keeps all CPUs busy.
func TestOutages(t *testing.T) {
	needs(t)
	length, err := time.ParseDuration(cmp.Or(os.Getenv("DISTCACHE_INTEROP_OUTAGE"), "10s"))
	testutil.OK(t, err)
	f := newTestCluster(t, 3, 1)
	node, proxy, nodeAt := f.nodes[0], f.proxies[0], freeEndpoints(t).redis
	testutil.OK(t, node.Stop())
	node.Command = append(node.Command, "-redis", "IP:"+nodeAt)
	f.ensureRunning(t)
	servers := []appServer{{name: "proxy", address: f.places[0].redis}, {name: "node", address: nodeAt}}
	var redis *procs.Process
	if os.Getenv("DISTCACHE_INTEROP_COMPARE") != "" {
		var at string
		redis, at = startDurableRedis(t)
		servers = append(servers, appServer{name: "Redis", address: at, onlyLogged: true})
	}
	var runs []*appRun
	for _, a := range outageApps(t) {
		for db, s := range servers {
			runs = append(runs, startApp(t, a, s, db))
		}
	}
	forEachRun(runs, func(r *appRun) { r.check(t, "start", true, false) })

	stop := func(p *procs.Process) func() {
		testutil.OK(t, p.Stop())
		return func() { testutil.OK(t, p.Start()) }
	}
	table := fmt.Sprintf("%-12s %-11s", "", "")
	for _, o := range []outage{
		{name: "freeze", redis: func() func() { return freeze(t, redis) }, distcache: func() func() {
			return freeze(t, &node.Process, &f.nodes[1].Process, &f.nodes[2].Process)
		}},
		{name: "no quorum", redis: func() func() { return stop(redis) }, distcache: func() func() {
			f.nodes.Without(node).Kill()
			return func() { f.ensureRunning(t) }
		}},
		{name: "restart", restart: true, redis: func() func() { return stop(redis) },
			distcache: func() func() { return stop(proxy) }},
	} {
		if redis == nil {
			o.redis = func() func() { return func() {} }
		}
		o.run(t, runs, length)
		table += fmt.Sprintf(" %-34s", o.name)
	}
	for _, r := range runs {
		table += fmt.Sprintf("\n%-12s %-11s %s", r.app.name, r.server.name, strings.Join(r.results, " "))
	}
	t.Logf("outages of %v:\n%s", length, table)
}

// TestOutageBacklog keeps pipelining producers running through an outage and after it. Their backlog must share Raft
// log entries.
func TestOutageBacklog(t *testing.T) {
	needs(t)
	const producers, during, after = 8, 300, 20
	f := newTestCluster(t, 3, 1)
	conns := make([]*workload.Conn, producers)
	for i := range conns {
		c, err := workload.Dial(f.places[0].redis, testutil.Timeout)
		testutil.OK(t, err)
		defer c.Close()
		_, err = c.Do("BLPOP", "none", "0.01")
		testutil.OK(t, err)
		conns[i] = c
	}
	produce := func(jobs int) {
		for range jobs {
			for i, c := range conns {
				testutil.OK(t, c.Send([]string{"RPUSH", fmt.Sprint("queue", i), "job"}))
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	entries := func() uint64 {
		st, err := f.nodes[0].Status(t.Context())
		testutil.OK(t, err)
		return st.LastIndex
	}
	before, thaw := entries(), freeze(t, &f.nodes[0].Process, &f.nodes[1].Process, &f.nodes[2].Process)
	produce(during)
	thaw()
	produce(after)
	for job := range during + after {
		for _, c := range conns {
			if got, err := c.Receive(); err != nil || strings.TrimPrefix(got, ":") != fmt.Sprint(job+1) {
				t.Fatalf("job %d: got %q, %v", job+1, got, err)
			}
		}
	}
	if n := entries() - before; n > producers*(during/10+after) {
		t.Errorf("%d jobs took %d entries", producers*(during+after), n)
	}
}

// loadInterval is the time between two jobs or messages of an application.
const loadInterval = 500 * time.Millisecond

// run causes the outage for the given length of time while the applications are under load, and then checks them.
func (o outage) run(t *testing.T, runs []*appRun, length time.Duration) {
	load := func(runs []*appRun, length time.Duration) {
		// Send no more than 20 numbers during an outage, so that a long one leaves no long backlog.
		interval := max(loadInterval, length/20)
		for range length / interval {
			time.Sleep(interval)
			for _, r := range runs {
				r.send()
			}
		}
	}
	forEachRun(runs, (*appRun).awaitIdle)
	if !o.restart {
		load(runs, 2*loadInterval) // The outage begins while the last of these numbers are in flight.
	}
	ends := []func(){o.distcache(), o.redis()}
	if !o.restart {
		load(runs, length)
	}
	for _, end := range slices.Backward(ends) {
		end()
	}
	if !o.restart {
		load(runs, 4*loadInterval) // The senders continue while the backlog drains.
	}
	gap := length > feed.MaxAge/2 // Nodes do not keep the last messages from before a long outage.
	forEachRun(runs, func(r *appRun) { r.check(t, o.name, o.restart, gap) })
}

func forEachRun(runs []*appRun, do func(*appRun)) {
	var all sync.WaitGroup
	for _, r := range runs {
		all.Go(func() { do(r) })
	}
	all.Wait()
}
