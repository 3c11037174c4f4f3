package interop

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/cmd/internal/admin"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/releases"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
)

// A djangoFarm is two web servers that use Django's cache in database 1, each through its own proxy.
type djangoFarm struct {
	*testCluster
	t       *testing.T
	servers [2]dialog
	changes int
}

// TestProxyCacheShowsEveryChange checks that a change on one web server is on the next page of the other: during a
// rolling upgrade from the last release, and then with the proxies' cache, through a failover and a frozen proxy.
func TestProxyCacheShowsEveryChange(t *testing.T) {
	needs(t, "/usr/share/doc/python3-django-redis")
	f := &djangoFarm{testCluster: newTestClusterFrom(t, buildLastRelease(t), 3, 2), t: t}
	f.expectWarnings(symptom.KindLateProxy)
	django := framework{command: []string{"/usr/bin/python3", filepath.Join("testdata", "proxycache.py")}}
	for i, at := range f.places {
		f.servers[i] = django.startDialog(t, port(at.redis), "1")
	}
	upgrade := func(p *procs.Process) {
		f.change(0, func() { testutil.OK(t, p.Stop()) }, func() {})
		p.Command[0] = filepath.Join(bin, filepath.Base(p.Command[0]))
		testutil.OK(t, p.Start())
		f.ensureRunning(t)
	}
	for _, n := range f.nodes {
		upgrade(&n.Process)
	}
	testutil.Eventually(t, "the cluster's level has risen", func() bool {
		status, err := f.waitForLeader(t).Status(t.Context())
		return err == nil && status.Level == status.ReadsLevel
	})
	f.admin(t, "limit", "1", "-proxy-cache")
	f.change(0, func() {}, func() {})
	for i, p := range f.proxies { // An upgraded proxy caches beside one of the last release.
		testutil.OK(t, p.Stop())
		p.Command[0] = filepath.Join(bin, "dc_client")
		testutil.OK(t, p.Start())
		f.awaitHits(i)
		f.change(1-i, func() {}, func() {})
	}

	for writer := range f.servers {
		reader := 1 - writer
		f.awaitHits(reader)
		f.change(writer, f.waitForLeader(t).Kill, func() {})
		f.ensureRunning(t)

		f.awaitHits(reader)
		var thaw func()
		f.change(writer, func() { thaw = freeze(t, f.proxies[reader]) }, func() { thaw() })
	}
	testutil.Eventually(t, "check names a late proxy", func() bool {
		return strings.Contains(f.admin(t, "check"), "delayed writes to a cached database")
	})
}

// buildLastRelease builds the programs of the last release, and returns their directory.
func buildLastRelease(t *testing.T) string {
	source, programs, last := t.TempDir(), t.TempDir(), releases.Last()
	err := releases.Extract(t.Context(), testutil.SourcePath("."), last.Commit, source)
	if errors.Is(err, releases.ErrNoCommit) {
		t.Skip(err)
	}
	testutil.OK(t, err)
	testutil.OK(t, releases.Build(t.Context(), source, programs, last.Version))
	return programs
}

// ask sends a request to web server i until it succeeds, and returns the response.
func (f *djangoFarm) ask(i int, request string) (response string) {
	f.t.Helper()
	testutil.Until(f.t, func() (err error) {
		response, err = f.servers[i](request)
		if strings.HasPrefix(response, "error") {
			return errors.New(response)
		}
		return err
	})
	return response
}

// awaitHits shows pages on web server i until its proxy answers from memory.
func (f *djangoFarm) awaitHits(i int) {
	f.t.Helper()
	address, err := wire.ParseAddress("IP:" + f.proxyAdmins[f.proxies[i]])
	testutil.OK(f.t, err)
	c := admin.NewClient(address.Dial)
	defer c.Close()
	hits := func() uint64 {
		if status, err := c.Proxy(f.t.Context()); err == nil && status.Cache != nil {
			return status.Cache.Hits
		}
		return 0
	}
	before := hits()
	testutil.Eventually(f.t, "the proxy has a hit", func() bool {
		f.ask(i, "get title")
		return hits() > before
	})
}

// change changes the title on one web server, between the beginning and the end of a fault. The first page that the
// other web server then shows must have the new title.
func (f *djangoFarm) change(writer int, beginFault, endFault func()) {
	f.t.Helper()
	f.changes++
	want := fmt.Sprint("title", f.changes)
	beginFault()
	f.ask(writer, "set title "+want)
	endFault()
	if got := f.ask(1-writer, "get title"); got != want {
		f.t.Fatalf("the next page shows %s, want %s", got, want)
	}
}
