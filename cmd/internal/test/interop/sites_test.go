package interop

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// An application in testdata/sites has three pages, which all say "ok" while the store works:
//
//	plain    does not use the store
//	cached   reads and writes a cache, and says "uncached" if that fails
//	session  creates a user session, and so fails without the store

const (
	siteOutageLength = 30 * time.Second
	pageInterval     = 500 * time.Millisecond // the time between two requests for a page
	pageTimeout      = 5 * time.Second        // how long a visitor waits for a page
	minLoadedPercent = 99
)

// A site is a running web site.
type site struct {
	name  string
	pages []*sitePage
}

// A sitePage is a page of a site, together with the results of the requests for it during the outage.
type sitePage struct {
	name string
	load func(context.Context) (text string, err error)
	// inOutage is the page's text during an outage. It is empty if the page cannot do without the store. Such a page is
	// requested all the same, because it occupies the site's workers.
	inOutage string

	mu                sync.Mutex
	requested, loaded int
	slowest           time.Duration
	lastFailure       string
}

// TestSitesInAnOutage checks that web sites keep serving the pages and TLS handshakes that can do without the store,
// while the cluster has no quorum. All sites use one proxy, which a Celery worker uses too.
//
// The test does not run in parallel with other tests, because it measures response times.
func TestSitesInAnOutage(t *testing.T) {
	needs(t, celeryApp.needs...)
	f := newTestCluster(t, 3, 1)
	celery := startApp(t, celeryApp, appServer{name: "proxy", address: f.places[0].redis}, 0)
	var sites []site
	for _, kind := range siteKinds() {
		installed := false
		t.Run(kind.name+" is installed", func(t *testing.T) {
			needs(t, kind.needs...)
			installed = true
		})
		if installed {
			sites = append(sites, kind.start(t, f.places[0]))
		}
	}
	celery.check(t, "start", true, false)
	awaitSites(t, sites)

	f.nodes.Without(f.nodes.Without(f.waitForLeader(t))[0]).Kill()
	var visitors sync.WaitGroup
	ticker := time.NewTicker(pageInterval)
	defer ticker.Stop()
	for range siteOutageLength / pageInterval {
		for _, s := range sites {
			for _, p := range s.pages {
				visitors.Go(func() { p.visit(t.Context()) })
			}
		}
		<-ticker.C
	}
	visitors.Wait()
	f.ensureRunning(t)

	var table strings.Builder
	for _, s := range sites {
		s.check(t, &table)
	}
	t.Logf("pages that loaded within %v, in %v without a quorum:%s", pageTimeout, siteOutageLength, &table)
	awaitSites(t, sites)
	celery.check(t, "no quorum", false, false)
}

// start starts a site of kind k, which runs until the test ends.
func (k siteKind) start(t *testing.T, at endpoints) site {
	instances, pages := k.prepare(t, at)
	var started instanceGroup
	t.Cleanup(func() { started.stop(t) })
	for i := range instances {
		testutil.OK(t, instances[i].Start())
		started = append(started, &instances[i])
	}
	return site{k.name, pages}
}

// awaitSites waits until every page has said "ok" several times in a row. The requests are concurrent, so that all of a
// site's workers connect to the store.
func awaitSites(t *testing.T, sites []site) {
	const requests = 10
	for _, s := range sites {
		for _, p := range s.pages {
			testutil.Until(t, func() error {
				ctx, cancel := context.WithTimeout(t.Context(), pageTimeout)
				defer cancel()
				failures := make([]error, requests)
				var visitors sync.WaitGroup
				for i := range failures {
					visitors.Go(func() {
						if text, err := p.load(ctx); err != nil || text != "ok" {
							failures[i] = fmt.Errorf("%s, page %s: got %.100q, %v", s.name, p.name, text, err)
						}
					})
				}
				visitors.Wait()
				return cmp.Or(failures...)
			})
		}
	}
}

// visit requests the page once during the outage, and records the result.
func (p *sitePage) visit(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	began := time.Now()
	text, err := p.load(ctx)
	took := time.Since(began)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.requested++
	if p.slowest = max(p.slowest, took); err == nil && text == p.inOutage {
		p.loaded++
	} else {
		p.lastFailure = fmt.Sprintf("%s: got %.100q, %v", p.name, text, err)
	}
}

// check fails the test if too few of the site's pages have loaded during the outage. It adds the site to table.
func (s site) check(t *testing.T, table *strings.Builder) {
	var requested, loaded int
	var failures []string
	for _, p := range s.pages {
		if p.inOutage != "" {
			requested, loaded, failures = requested+p.requested, loaded+p.loaded, append(failures, p.lastFailure)
			fmt.Fprintf(table, "\n%-22s %-10s %3d of %d, the slowest in %.1f s", s.name, p.name, p.loaded, p.requested,
				p.slowest.Seconds())
		}
	}
	if 100*loaded < minLoadedPercent*requested {
		t.Errorf("%s: %d of %d pages loaded, want %d %%\n%s", s.name, loaded, requested, minLoadedPercent,
			strings.Join(failures, "\n"))
	}
}
