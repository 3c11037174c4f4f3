package interop

import (
	"net"
	"net/http"
	"net/http/cookiejar"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
)

// These are the texts of a login site's page. Any other text means that the page has failed.
const (
	memberPage   = "member"
	strangerPage = "stranger"
)

// A loginFault is a fault during which browsers load pages.
type loginFault struct {
	name string
	// failsPages is true if no page can reach the store. The users of the controls must then be logged out.
	failsPages bool
	// run causes the fault. loadPages loads a page in every browser, and returns when all have a response.
	run func(t *testing.T, f *testCluster, loadPages func())
}

var loginFaults = []loginFault{
	{"the leader falls silent", false, func(t *testing.T, f *testCluster, loadPages func()) {
		thaw := freeze(t, &f.waitForLeader(t).Process)
		defer thaw()
		loadPages()
	}},
	{"all nodes restart", false, func(t *testing.T, f *testCluster, loadPages func()) {
		f.nodes.Kill()
		var pages sync.WaitGroup
		defer pages.Wait()
		pages.Go(loadPages)
		f.ensureRunning(t)
	}},
	{"the proxy restarts", true, func(t *testing.T, f *testCluster, loadPages func()) {
		testutil.OK(t, f.proxies[0].Stop())
		loadPages()
		testutil.OK(t, f.proxies[0].Start())
	}},
	{"a long outage", true, func(_ *testing.T, f *testCluster, loadPages func()) {
		f.nodes.Kill()
		loadPages() // These pages wait until the proxy gives up.
		loadPages() // These pages fail immediately.
	}},
}

// TestBrowsersStayLoggedIn checks that the settings of docs/web-sessions.md do no harm to a running site, and that no
// fault then logs a user out. As a control, the same sites without those settings must lose their users.
func TestBrowsersStayLoggedIn(t *testing.T) {
	needs(t)
	t.Parallel()
	f := newTestCluster(t, 3, 1)
	sites := startLoginSites(t, f.places[0])
	t.Run("a running site adopts the settings", func(t *testing.T) { forEachSite(t, sites, checkAdoption) })
	var users, controls []*loginUser
	for _, site := range sites {
		users = append(users, site.newUser())
		if site.losesLogins {
			controls = append(controls, site.newControlUser())
		}
		if site.awaitsProxy {
			t.Run(site.name+" waits for its proxy", func(t *testing.T) { checkQuickRestart(t, f, site.newUser()) })
		}
	}
	for _, fault := range loginFaults {
		t.Run(fault.name, func(t *testing.T) { fault.check(t, f, users, controls) })
	}
	testutil.OK(t, f.proxies[0].Stop())
	t.Run("one request fails", func(t *testing.T) { checkSingleFailures(t, f.places[0], users) })
	t.Run("all writes fail", func(t *testing.T) { checkFailingWrites(t, f.places[0], users) })
}

// checkQuickRestart checks that a page succeeds although it is requested while the proxy is down.
func checkQuickRestart(t *testing.T, f *testCluster, user *loginUser) {
	user.logIn(t)
	testutil.OK(t, f.proxies[0].Stop())
	var page sync.WaitGroup
	defer page.Wait()
	page.Go(func() { user.expectPage(t, "a page in the restart", user.url, memberPage) })
	testutil.OK(t, f.proxies[0].Start())
}

func (fault loginFault) check(t *testing.T, f *testCluster, users, controls []*loginUser) {
	if !fault.failsPages {
		controls = nil // Whether they are logged out depends on the machine's speed.
	}
	everyone := slices.Concat(users, controls)
	for _, user := range everyone {
		user.logIn(t)
	}
	fault.run(t, f, func() {
		var pages sync.WaitGroup
		for _, user := range everyone {
			pages.Go(func() {
				if user.load() == memberPage && fault.failsPages {
					t.Errorf("%s has found the login without the store", user.site)
				}
			})
		}
		pages.Wait()
	})
	f.ensureRunning(t)
	for _, user := range users {
		if !user.isLoggedIn(t) {
			t.Errorf("%s has logged its user out", user.site)
		}
	}
	for _, user := range controls {
		if user.isLoggedIn(t) {
			t.Errorf("%s has kept its user, against the guide", user.site)
		}
	}
}

// checkSingleFailures fails each store request of a page in turn, as an outage does that ends in the middle of the
// page. It serves the endpoints at in place of the proxy.
func checkSingleFailures(t *testing.T, at endpoints, users []*loginUser) {
	var untilFailure atomic.Int64
	serveFailingStore(t, at, func(bool) error {
		if untilFailure.Add(-1) == 0 {
			return wire.Disconnected
		}
		return nil
	})
	for _, user := range users {
		for request := int64(1); ; request++ {
			user.logIn(t)
			untilFailure.Store(request)
			user.load()
			if untilFailure.Swap(0) > 0 {
				break // The page makes fewer requests.
			}
			if !user.isLoggedIn(t) {
				t.Errorf("%s has logged its user out after request %d failed", user.site, request)
			}
		}
	}
}

// checkFailingWrites checks that a page does not take failed writes for a busy lock, and keep its worker for the whole
// wait. Only the writes fail in a full cluster, or if an outage begins after the page's first read.
func checkFailingWrites(t *testing.T, at endpoints, users []*loginUser) {
	const maxAttempts = 250
	var failing atomic.Bool
	var attempts atomic.Int64
	serveFailingStore(t, at, func(write bool) error {
		if write && failing.Load() {
			attempts.Add(1)
			return wire.Disconnected
		}
		return nil
	})
	for _, user := range users {
		user.logIn(t)
		failing.Store(true)
		user.load()
		failing.Store(false)
		if n := attempts.Swap(0); n > maxAttempts {
			t.Errorf("a page of %s has tried %d writes, want at most %d", user.site, n, maxAttempts)
		}
		if !user.isLoggedIn(t) {
			t.Errorf("%s has logged its user out", user.site)
		}
	}
}

// serveFailingStore serves the endpoints at until the test ends. A request fails if before returns an error.
func serveFailingStore(t *testing.T, at endpoints, before func(write bool) error) {
	remote := fronttest.NewRemote(t)
	remote.Before = before
	redis, err := resp.New(resp.Config{Store: remote})
	testutil.OK(t, err)
	memcached, err := memcache.New(memcache.Config{Store: remote})
	testutil.OK(t, err)
	for address, server := range map[string]fronttest.Server{at.redis: redis, at.memcached: memcached} {
		l, err := net.Listen("tcp", address)
		testutil.OK(t, err)
		testutil.Serve(t, l, server)
	}
}

// A loginUser is a browser with a cookie jar, which visits one login site.
type loginUser struct {
	site, url string
	browser   *http.Client
}

// logIn discards the user's cookies, and logs in as soon as the site has connected to its store.
func (u *loginUser) logIn(t *testing.T) {
	t.Helper()
	cookies, err := cookiejar.New(nil)
	testutil.OK(t, err)
	u.browser = &http.Client{Jar: cookies, Timeout: testutil.Timeout}
	testutil.Eventually(t, u.site+" accepts a login", func() bool {
		return pageText(u.browser, u.url+"/?login") == memberPage && u.load() == memberPage
	})
}

func (u *loginUser) load() string { return pageText(u.browser, u.url) }

// expectPage loads url once, and checks that the page has the text want.
func (u *loginUser) expectPage(t *testing.T, what, url, want string) {
	t.Helper()
	if got := pageText(u.browser, url); got != want {
		t.Errorf("%s: got %.100q, want %q", what, got, want)
	}
}

// isLoggedIn waits until the site serves a page, and reports whether that page knows the user.
func (u *loginUser) isLoggedIn(t *testing.T) bool {
	t.Helper()
	var page string
	testutil.Eventually(t, u.site+" serves a page", func() bool {
		page = u.load()
		return page == memberPage || page == strangerPage
	})
	return page == memberPage
}
