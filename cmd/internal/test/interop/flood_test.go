package interop

import (
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	guideScale  = 1000                   // guideScale divides the numbers of keys in the guide.
	floodLimit  = 1_000_000 / guideScale // floodLimit is -sessions 1000000, scaled down.
	botsPerWave = 100
	floodWaves  = 2 * floodLimit / botsPerWave
	activeUsers = 5
)

// TestPHPInAFlood sets up a PHP site with the limits and settings that the guides give. Bots then create twice as
// many sessions as the cluster holds, and the leader is killed while the cluster is full. No request may fail, no
// active user may lose the login or an update, and new logins and jobs must be accepted throughout.
func TestPHPInAFlood(t *testing.T) {
	for _, handler := range []string{"redis", "memcached"} {
		t.Run(handler, func(t *testing.T) {
			needs(t, "php", "/usr/share/doc/php-"+handler)
			site := newGuideSite(t, handler)
			var users []*siteUser
			for i := range activeUsers {
				users = append(users, site.logIn(t, fmt.Sprint("user", i)))
			}
			for wave := range floodWaves {
				leader := site.waitForLeader(t)
				var requests sync.WaitGroup
				for _, server := range site.servers {
					requests.Go(func() { crawl(t, server, botsPerWave/len(site.servers)) })
				}
				newcomer := site.logIn(t, fmt.Sprint("newcomer", wave))
				for _, user := range users {
					requests.Go(func() { site.visitBothServers(t, user) })
				}
				if wave == floodWaves*3/4 {
					leader.Kill()
				}
				requests.Wait()
				site.visitBothServers(t, newcomer)
				site.enqueue(t, fmt.Sprint("job", wave))
				if t.Failed() {
					t.Fatalf("the site failed within %d requests of bots", (wave+1)*botsPerWave)
				}
			}
			if out := site.admin(t, "limit", "list"); !strings.Contains(out, "keys were evicted from database 0") {
				t.Errorf("the flood has caused no warning:\n%s", out)
			}
		})
	}
}

// newLimitedCluster starts three nodes that hold the given number of keys, and two proxies.
func newLimitedCluster(t *testing.T, keys int) *testCluster {
	t.Helper()
	cluster := newProductCluster(t)
	for _, node := range cluster.nodes {
		node.Kill()
		node.Command = append(node.Command, "-sessions", strconv.Itoa(keys))
	}
	cluster.ensureRunning(t)
	return cluster
}

// A guideSite is a cluster with two PHP servers, each of which has its own proxy.
type guideSite struct {
	*testCluster
	servers [2]string // the URLs of the PHP servers
}

// newGuideSite sets up a site as the guide says. handler is PHP's session.save_handler.
func newGuideSite(t *testing.T, handler string) *guideSite {
	site := &guideSite{testCluster: newLimitedCluster(t, floodLimit)}
	for _, guide := range []string{"capacity.md", "queues.md"} {
		site.admin(t, limitCommand(t, guide)...)
	}
	for i, at := range site.places {
		ini := guidePHPSettings(t, handler, at)
		listen := freeAddress(t)
		php := procs.Process{Name: "PHP", Command: []string{"php", "-c", ini, "-S", listen, siteFile("logins.php")}}
		site.servers[i] = startWebServer(t, instance{php, listen})
	}
	return site
}

// limitCommand returns the arguments of the guide's first command that limits a database's keys, scaled down.
func limitCommand(t *testing.T, guide string) []string {
	match := regexp.MustCompile(`dc_admin (limit \d+ -max-keys [-\w ]+)`).FindStringSubmatch(readGuide(t, guide))
	if match == nil {
		t.Fatalf("%s sets no limit", guide)
	}
	args := strings.Fields(match[1])
	i := slices.Index(args, "-max-keys") + 1
	keys, err := strconv.Atoi(args[i])
	testutil.OK(t, err)
	args[i] = strconv.Itoa(keys / guideScale)
	return args
}

// enqueue stores a job in the guide's database for queues.
func (s *guideSite) enqueue(t *testing.T, job string) {
	const script = `redis.call("SELECT", 2) return redis.call("HSET", KEYS[1], "data", "x")`
	if reply := redisCommand(s.places[0].redis, "EVAL", script, "1", job); reply != "1" {
		t.Errorf("the queue refused a job: %s", reply)
	}
}

// A siteUser is a browser that has logged in to logins.php.
type siteUser struct {
	name    string
	browser *http.Client
	visits  int
}

// nextPage counts a visit, and returns the page that the user must see.
func (u *siteUser) nextPage() string {
	u.visits++
	return fmt.Sprint(u.name, " ", u.visits)
}

func (s *guideSite) logIn(t *testing.T, name string) *siteUser {
	cookies, err := cookiejar.New(nil)
	testutil.OK(t, err)
	user := &siteUser{name: name, browser: &http.Client{Jar: cookies, Timeout: testutil.Timeout}}
	if got := pageText(user.browser, s.servers[0]+"/?login="+name); got != user.nextPage() {
		t.Errorf("%s cannot log in: %s", name, got)
	}
	return user
}

// visitBothServers sends two concurrent requests. Without the session's lock, one would overwrite the other's count.
func (s *guideSite) visitBothServers(t *testing.T, user *siteUser) {
	var got, want [2]string
	var requests sync.WaitGroup
	for i, server := range s.servers {
		want[i] = user.nextPage()
		requests.Go(func() { got[i] = pageText(user.browser, server) })
	}
	requests.Wait()
	if got != want && got != [2]string{want[1], want[0]} {
		t.Errorf("got the pages %q, want %q", got, want)
	}
}

// crawl loads pages without cookies, so that each request leaves a new session.
func crawl(t *testing.T, server string, pages int) {
	bot := &http.Client{Timeout: testutil.Timeout}
	for range pages {
		if got := pageText(bot, server); got != "anonymous 1" {
			t.Errorf("a new visitor got the page %q", got)
			return
		}
	}
}

// pageText returns the body of the page at url, or the text of the error.
func pageText(browser *http.Client, url string) string {
	response, err := browser.Get(url)
	if err != nil {
		return err.Error()
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return err.Error()
	}
	return string(body)
}
