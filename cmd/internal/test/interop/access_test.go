package interop

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// TestTwoApplications runs a shop and a blog behind two proxies with different access rules. Both must come through the
// death of the leader. The blog is then blocked while it waits for jobs and messages, and the shop must notice nothing.
func TestTwoApplications(t *testing.T) {
	needs(t)
	dir := t.TempDir()
	admin := func(args ...string) {
		t.Helper()
		if out, err := exec.Command(filepath.Join(bin, "dc_admin"), args...).CombinedOutput(); err != nil {
			t.Fatalf("dc_admin %q: %v\n%s", args, err, out)
		}
	}
	ca := filepath.Join(dir, "ca")
	admin("certs", "init", ca)
	nodes, err := daemons.NewCluster(daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: dir}, 3)
	testutil.OK(t, err)
	nodes.KillOnCleanup(t)
	for _, n := range nodes {
		admin("certs", "new", ca, "node", n.Name, "127.0.0.1")
		testutil.OK(t, n.UseTLS())
		n.Flags("-cluster", nodes.Members(), "-certs", filepath.Join(ca, n.Name))
	}
	f := &testCluster{nodes: nodes}
	f.ensureRunning(t)
	access := func(args string) {
		t.Helper()
		socket := "UNIX:" + filepath.Join(f.waitForLeader(t).Dir, "admin.sock")
		admin(append([]string{"-connect", socket, "access"}, strings.Fields(args)...)...)
	}
	access("allow shop-* -db 1 -channels ioredis:1,socket.io:1")
	access("allow blog-* -db 3 -channels /3.,celery-task-meta-") // Celery's control messages and results
	access("default none")

	installed := outageApps(t)
	start := func(machine string, db int, apps ...string) (at string, runs []*appRun) {
		admin("certs", "new", ca, "client", machine)
		at = freeEndpoints(t).redis
		proxy := nodes.Proxy(machine, bin, "-certs", filepath.Join(ca, machine), "-redis", "IP:"+at)
		proxy.KillOnCleanup(t)
		testutil.OK(t, proxy.Start())
		testutil.Eventually(t, machine+" serves", func() bool { return redisCommand(at, "PING") == "PONG" })
		for _, a := range installed {
			if slices.Contains(apps, a.name) {
				runs = append(runs, startApp(t, a, appServer{name: machine, address: at}, db))
			}
		}
		return at, runs
	}
	_, shop := start("shop-web1", 1, "Sidekiq", "BullMQ", "socket.io", "ioredis")
	blogAt, blog := start("blog-web1", 3, "Celery")
	both := slices.Concat(shop, blog)
	forEachRun(both, func(r *appRun) { r.check(t, "start", true, false) })
	nothing := func() func() { return func() {} }
	outage{name: "the leader's death", redis: nothing, distcache: func() func() {
		f.waitForLeader(t).Kill()
		return nothing()
	}}.run(t, both, 4*loadInterval)
	f.checkNoWarnings(t)
	for _, n := range nodes {
		if strings.Contains(n.Log(), "refused by the access rules") {
			t.Errorf("%s has refused a request of an application", n.Name)
		}
	}

	var waiting [2]*workload.Conn
	for i, command := range [][]string{{"SUBSCRIBE", "/3.news"}, {"BRPOP", "nothing", "0"}} {
		waiting[i], err = workload.Dial(blogAt, testutil.Timeout)
		testutil.OK(t, err)
		defer waiting[i].Close()
		testutil.OK(t, waiting[i].Send([]string{"SELECT", "3"}, command))
		_, err = waiting[i].Receive()
		testutil.OK(t, err)
	}
	_, err = waiting[0].Receive()
	testutil.OK(t, err)
	outage{name: "the blog's block", redis: nothing, distcache: func() func() {
		access("block blog-web1")
		return nothing()
	}}.run(t, shop, 4*loadInterval)
	for i, want := range []string{"EOF", "NOPERM"} {
		if _, err := waiting[i].Receive(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("a waiting client of the blog got %v, want %s", err, want)
		}
	}
	for _, r := range blog {
		testutil.Eventually(t, "the blog's worker is refused", func() bool {
			return strings.Contains(r.stderr.String(), "access rules do not allow")
		})
	}
	for _, r := range shop {
		if t.Logf("%s: %s", r.app.name, r.results); !strings.Contains(r.results[1], " 0 failed") {
			t.Errorf("%s of the shop noticed the block: %s", r.app.name, r.results[1])
		}
	}
}
