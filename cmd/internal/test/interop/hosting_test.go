package interop

import (
	"fmt"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// numbersPerApp is the size of the range from which an application takes the numbers of its jobs or messages. The
// ranges differ, so a number identifies its sender.
const numbersPerApp = 1_000_000

// A hostedSite is a web site on a platform, with one user who is logged in.
type hostedSite struct {
	account
	user *loginUser // user visits a web server with the framework's default settings.
	// outageURL is the web server for pages that may fail. It has the settings of docs/web-sessions.md if the framework
	// would otherwise take a failed read for a logout.
	outageURL string
}

// hostedApps holds the applications of a platform. The two applications of a kind differ only in their URLs, so they
// use the same names for their cookies, keys, queues and channels.
type hostedApps struct {
	*platform
	accounts []account
	sites    []hostedSite
	runs     []*appRun // the job queues and the subscribers
}

// TestTwelveApplications follows docs/applications.md. The applications must work through the loss of the leader and of
// each proxy, and must not get each other's keys, jobs or messages. The test does not run in parallel with other tests,
// because starting the applications keeps all CPUs busy.
func TestTwelveApplications(t *testing.T) {
	sites := slices.DeleteFunc(loginSites(), func(site loginSite) bool {
		return !slices.Contains([]string{"Django", "Laravel", "Express"}, site.name)
	})
	needs(t, slices.Concat([]string{"openssl", "haproxy"}, celeryApp.needs)...)
	for _, site := range sites {
		needs(t, site.needs...)
	}
	h := &hostedApps{platform: startPlatform(t)}
	h.startPairs(t, sites)
	h.check(t, "start", true)

	h.loseLeader(t)
	h.checkNoWarnings(t) // A proxy's warnings end with its process.
	h.loseProxy(t, h.proxies[0], "a proxy's death", (*procs.Process).Kill)
	// Both machines now use the second proxy.
	h.loseProxy(t, h.proxies[1], "a proxy's silence", func(proxy *procs.Process) { freeze(t, proxy) })
	h.checkNoWarnings(t)

	t.Run("no job or message reaches a neighbor", h.checkNumbers)
	t.Run("no key reaches a neighbor", h.checkKeys)
	t.Run("the sockets serve TLS sessions and no login", h.checkSockets)
}

// startPairs adds and starts two applications of each kind.
func (h *hostedApps) startPairs(t *testing.T, sites []loginSite) {
	script := func(name string) string { return filepath.Join("testdata", "applications", name) }
	node := framework{command: []string{"node", script("node_apps.js")}, modules: nodeAppModules}
	node.installModules(t, t)
	celery := framework{command: []string{"/usr/bin/python3", script("celery_app.py")}}
	for i := 1; i <= 2; i++ {
		add := func(kind string) account {
			h.accounts = append(h.accounts, h.add(t, fmt.Sprint(strings.ToLower(kind), i)))
			return h.accounts[len(h.accounts)-1]
		}
		for _, kind := range sites {
			site := h.startSite(t, kind, add(kind.name))
			if kind.name == "Laravel" {
				h.startRun(t, site.account, outageApp{framework: node}, site.logins, "Laravel", site.user.url)
			}
		}
		a := add("BullMQ")
		h.startRun(t, a, outageApp{framework: node, queue: true}, a.queue, "BullMQ")
		a = add("Celery")
		h.startRun(t, a, outageApp{framework: celery, queue: true}, a.queue)
		a = add("SocketIO")
		h.startRun(t, a, outageApp{framework: node, timesOut: true}, a.cache, "Socket.IO")
	}
}

func (h *hostedApps) startSite(t *testing.T, kind loginSite, a account) hostedSite {
	at := endpoints{redis: "127.0.0.1:6379"} // This leaves the address in the guide's files for the edits.
	site := hostedSite{account: a, user: &loginUser{site: a.name}}
	site.user.url = kind.start(t, t.TempDir(), at, append(h.trustEnv(), "CONTROL="+a.logins)...)
	site.outageURL = site.user.url
	if kind.losesLogins {
		kind.edits = []string{"redis://127.0.0.1:6379/0", a.logins}
		site.outageURL = kind.start(t, t.TempDir(), at, h.trustEnv()...)
	}
	site.user.logIn(t)
	h.sites = append(h.sites, site)
	return site
}

// startRun starts a script of testdata/applications. Its sender and its receiver use url on different machines.
func (h *hostedApps) startRun(t *testing.T, a account, app outageApp, url string, args ...string) {
	app.name, app.env = a.name, h.trustEnv()
	args = append([]string{url, h.onOtherMachine(url)}, args...)
	r := startAppWith(t, app, appServer{name: "HAProxy"}, args...)
	r.first = len(h.runs) * numbersPerApp
	r.next = r.first
	h.runs = append(h.runs, r)
}

// loseLeader kills the leader while the applications send jobs and messages, and serve pages. None of these may fail or
// get lost. It then restarts the node.
func (h *hostedApps) loseLeader(t *testing.T) {
	var actions []func()
	for _, r := range h.runs {
		actions = append(actions, func() { r.send() })
	}
	for _, site := range h.sites {
		actions = append(actions, func() { site.user.expectPage(t, site.name, site.user.url, memberPage) })
	}
	stop := repeat(t, actions)
	h.waitForLeader(t).Kill()
	h.waitForLeader(t)
	stop()
	h.check(t, "the leader's death", false)
	h.ensureRunning(t)
}

// repeat calls each action in a goroutine of its own: at once, after every loadInterval, and when stop is called.
func repeat(t *testing.T, actions []func()) (stop func()) {
	var running sync.WaitGroup
	over := make(chan struct{})
	for _, action := range actions {
		running.Go(func() {
			for action(); ; action() {
				select {
				case <-over:
					action()
					return
				case <-time.After(loadInterval):
				}
			}
		})
	}
	stop = sync.OnceFunc(func() {
		close(over)
		running.Wait()
	})
	t.Cleanup(stop)
	return stop
}

// loseProxy applies fault to proxy, waits until all applications work again, and restarts the proxy. A page may fail
// meanwhile, but must not show a stranger. Jobs are sent only once the fault has begun, because Celery loses the job
// that is on its way to a worker.
func (h *hostedApps) loseProxy(t *testing.T, proxy *procs.Process, event string, fault func(*procs.Process)) {
	var browsers []func()
	for _, site := range h.sites {
		browsers = append(browsers, func() {
			if pageText(site.user.browser, site.outageURL) == strangerPage {
				t.Errorf("%s has not recognized its user during %s", site.name, event)
			}
		})
	}
	stop := repeat(t, browsers)
	fault(proxy)
	h.check(t, event, true)
	stop()
	proxy.Kill()
	testutil.OK(t, proxy.Start())
	h.awaitProxy(t, proxy)
}

// check waits until all queues and subscribers work after event, and checks that all users are logged in. It ends the
// test if anything has failed. reconnected is true if event has closed the applications' connections, so that sending
// may have failed, and a message may be missing.
func (h *hostedApps) check(t *testing.T, event string, reconnected bool) {
	began := time.Now()
	forEachRun(h.runs, func(r *appRun) {
		r.check(t, event, reconnected, reconnected)
		if !r.broken && !r.sendsAgain() {
			t.Errorf("%s cannot send after %s:\n%s", r.app.name, event, r.stderr.String())
		}
	})
	t.Logf("%s: all queues and subscribers worked after %v", event, time.Since(began).Round(100*time.Millisecond))
	h.checkLogins(t, event)
	if t.Failed() {
		t.FailNow()
	}
}

// checkLogins checks that the web servers with default settings know their users after event.
func (h *hostedApps) checkLogins(t *testing.T, event string) {
	for _, site := range h.sites {
		if !site.user.isLoggedIn(t) {
			t.Errorf("%s has logged its user out after %s", site.name, event)
		}
	}
}

// sendsAgain sends numbers until one is both accepted and received, and reports whether that happened. Socket.IO's
// sender fails while the number of subscribers includes those of a lost proxy.
func (r *appRun) sendsAgain() bool {
	r.first = r.send()
	return r.await(func() bool {
		failed, lost, pending := r.count(r.next)
		if failed > 0 {
			r.first = r.send()
		}
		return failed+lost+pending == 0
	})
}

// checkNumbers checks that each application has received only the numbers that it has sent.
func (h *hostedApps) checkNumbers(t *testing.T) {
	for i, r := range h.runs {
		r.mu.Lock()
		for number := range r.done {
			if sender := number / numbersPerApp; sender != i {
				t.Errorf("%s has received a number of %s", r.app.name, h.runs[sender].app.name)
			}
		}
		t.Logf("%-10s %s", r.app.name, strings.Join(r.results, " "))
		r.mu.Unlock()
	}
}

// checkKeys checks that no application can list another's databases, and that a site does not know the user of its
// twin, although their cookies have the same name and secret.
func (h *hostedApps) checkKeys(t *testing.T) {
	for _, a := range h.accounts {
		c, err := h.dial(t, a.password)
		testutil.OK(t, err)
		for _, owner := range h.accounts {
			for _, url := range []string{owner.logins, owner.cache, owner.queue} {
				if err := listKeys(c, url); isRefused(err) != (owner != a) {
					t.Errorf("KEYS by %s in a database of %s: got the error %v", a.name, owner.name, err)
				}
			}
		}
	}
	for i, site := range h.sites {
		twin := h.sites[(i+len(h.sites)/2)%len(h.sites)]
		cookies := fixedCookies{site.user.browser.Jar}
		visitor := &loginUser{browser: &http.Client{Jar: cookies, Timeout: testutil.Timeout}}
		visitor.expectPage(t, site.name+" with its own cookie", site.user.url, memberPage)
		visitor.expectPage(t, twin.name+" with its twin's cookie", twin.user.url, strangerPage)
	}
}

// fixedCookies is a cookie jar that ignores new cookies.
type fixedCookies struct{ http.CookieJar }

func (fixedCookies) SetCookies(*url.URL, []*http.Cookie) {}

// checkSockets checks each proxy's passwordless socket. Another proxy translates Redis commands for it.
func (h *hostedApps) checkSockets(t *testing.T) {
	for _, proxy := range h.proxies {
		h.shell(t, "dc_test -ops 100 -connect "+h.socket(proxy))
		at := freeAddress(t)
		command := []string{filepath.Join(bin, "dc_client"), "-server", h.socket(proxy), "-redis", "IP:" + at}
		startWebServer(t, instance{procs.Process{Name: "translator", Command: command}, at})
		c := workload.NewConn(testutil.Dial(t, "tcp", at), testutil.Timeout)
		for _, site := range h.sites {
			if err := listKeys(c, site.logins); !isRefused(err) {
				t.Errorf("KEYS in the logins of %s at %s: got %v, want NOPERM", site.name, h.socket(proxy), err)
			}
		}
	}
}

// listKeys sends KEYS in the database of url.
func listKeys(c *workload.Conn, url string) error {
	if _, err := c.Do("SELECT", database(url)); err != nil {
		return err
	}
	_, err := c.Do("KEYS", "*")
	return err
}

func isRefused(err error) bool { return err != nil && strings.Contains(err.Error(), "NOPERM") }
