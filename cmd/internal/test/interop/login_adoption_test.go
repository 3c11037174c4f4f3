package interop

import (
	"net/http"
	"net/url"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	// loginCookie and loginLifetime are the own settings of the applications in testdata/logins.
	loginCookie   = "shop_login"
	loginLifetime = 30 * 24 * time.Hour
	// slowQuery makes a page outlast the timeouts of 5 s that the guide gives to libraries.
	slowQuery = "/?slow=6"
)

// forEachSite runs check as a subtest for each site. All run concurrently whatever -parallel is, as they mostly wait.
func forEachSite(t *testing.T, sites []runningSite, check func(*testing.T, runningSite)) {
	var all sync.WaitGroup
	for _, site := range sites {
		all.Go(func() { t.Run(site.name, func(t *testing.T) { check(t, site) }) })
	}
	all.Wait()
}

// checkAdoption follows a user who logged in before the site had the guide's settings. The cluster is healthy.
func checkAdoption(t *testing.T, site runningSite) {
	user := site.newControlUser()
	user.logIn(t)
	user.expectPage(t, "the first page with the settings", site.url, memberPage)
	checkNewCookie(t, site)
	address, err := url.Parse(site.url)
	testutil.OK(t, err)
	oldCookies := user.browser.Jar.Cookies(address)

	slowPage := make(chan string, 1)
	go func() { slowPage <- pageText(user.browser, site.slowURL+slowQuery) }()
	testutil.Eventually(t, "the slow page runs", func() bool { return exists(filepath.Join(site.slowDir, "slow")) })
	if site.guardsLogout {
		user.expectPage(t, "a logout beside the slow page", site.url+"/?logout", strangerPage)
		<-slowPage // Django fails this page, because its session is gone.
	} else {
		user.expectPage(t, "a page beside the slow page", site.url, memberPage)
		if got := <-slowPage; got != memberPage {
			t.Errorf("the slow page: got %.100q, want %q", got, memberPage)
		}
		user.expectPage(t, "the logout", site.url+"/?logout", strangerPage)
	}
	user.expectPage(t, "a page after the logout", site.url, strangerPage)
	user.browser.Jar.SetCookies(address, oldCookies)
	user.expectPage(t, "a page with the cookie from before the logout", site.url, strangerPage)
}

// checkNewCookie checks that a new login's cookie still has the site's own name and lifetime.
func checkNewCookie(t *testing.T, site runningSite) {
	browser := http.Client{Timeout: testutil.Timeout}
	response, err := browser.Get(site.url + "/?login")
	testutil.OK(t, err)
	readBody(t, response)
	if len(response.Cookies()) == 0 {
		t.Fatal("a login sets no cookie")
	}
	for _, cookie := range response.Cookies() {
		lifetime := time.Until(cookie.Expires).Round(time.Hour)
		if cookie.Name != loginCookie || lifetime != loginLifetime {
			t.Errorf("got the cookie %s for %v, want %s for %v", cookie.Name, lifetime, loginCookie, loginLifetime)
		}
	}
}
