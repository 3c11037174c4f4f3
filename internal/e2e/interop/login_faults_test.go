package interop

import (
	"net"
	"net/http"
	"net/http/cookiejar"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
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

// TestBrowsersStayLoggedIn checks that no fault logs a user out of a site that has the settings of
// docs/web-sessions.md. As a control, the same sites without those settings must lose their users.
func TestBrowsersStayLoggedIn(t *testing.T) {
	needs(t)
	t.Parallel()
	f := newTestCluster(t, 3, 1)
	users, controls := startLoginSites(t, f.places[0])
	for _, fault := range loginFaults {
		t.Run(fault.name, func(t *testing.T) { fault.check(t, f, users, controls) })
	}
	t.Run("one request fails", func(t *testing.T) {
		testutil.OK(t, f.proxies[0].Stop())
		checkSingleFailures(t, f.places[0], users)
	})
}

// startLoginSites starts the installed sites and their controls, and returns one user for each.
func startLoginSites(t *testing.T, at endpoints) (users, controls []*loginUser) {
	for _, site := range loginSites() {
		installed := false
		t.Run(site.name+" is installed", func(t *testing.T) {
			needs(t, site.needs...)
			installed = true
		})
		if !installed {
			continue
		}
		users = append(users, &loginUser{site: site.name, url: site.start(t, at)})
		if site.hasControl {
			url := site.start(t, at, "CONTROL="+at.redis)
			controls = append(controls, &loginUser{site: site.name + " without the settings", url: url})
		}
	}
	return users, controls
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
	remote := fronttest.NewRemote(t)
	remote.Before = func(bool) error {
		if untilFailure.Add(-1) == 0 {
			return wire.Disconnected
		}
		return nil
	}
	redis, err := resp.New(resp.Config{Store: remote})
	testutil.OK(t, err)
	memcached, err := memcache.New(memcache.Config{Store: remote})
	testutil.OK(t, err)
	for address, server := range map[string]fronttest.Server{at.redis: redis, at.memcached: memcached} {
		l, err := net.Listen("tcp", address)
		testutil.OK(t, err)
		testutil.Serve(t, l, server)
	}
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
