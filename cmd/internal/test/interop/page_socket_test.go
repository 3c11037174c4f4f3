package interop

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestPageThroughForwardedSocket checks that a browser can watch a node through its admin socket, but that no page can
// change data that way.
func TestPageThroughForwardedSocket(t *testing.T) {
	needs(t, "chromium")
	t.Parallel()
	f := newTestCluster(t, 1, 1)
	tunnel := forwardSocket(t, filepath.Join(f.nodes[0].Dir, "admin.sock"))
	direct, rebound := "http://"+tunnel, "http://"+reboundHost+":"+port(tunnel)
	otherSite := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "<html>")
	}))
	t.Cleanup(otherSite.Close)

	b := startBrowser(t)
	for _, c := range []struct{ page, target, want string }{
		{otherSite.URL + "/", direct, "0"}, // The browser hides the status from another origin.
		{rebound + "/healthz", rebound, "403"},
	} {
		redisCommand(f.places[0].redis, "SET", "login", "alice")
		b.open(c.page)
		status := b.eval(fmt.Sprintf(`fetch("%s/v1/flush", {method: "POST", mode: "no-cors",
			referrerPolicy: "no-referrer", body: '{"records": true}'}).then(r => r.status, String)`, c.target))
		if left := redisCommand(f.places[0].redis, "EXISTS", "login"); status != c.want || left != "1" {
			t.Errorf("a flush from %s got status %s, and left %s logins", c.page, status, left)
		}
	}
	b.open(direct + "/")
	testutil.Eventually(t, "the page shows the status and a chart", func() bool {
		page := b.eval("document.documentElement.outerHTML")
		return strings.Contains(page, ">n1</th>") && strings.Contains(page, "<polyline")
	})
}

// forwardSocket forwards a loopback port to a Unix socket, as "ssh -L" does, and returns the port's address.
func forwardSocket(t *testing.T, socket string) string {
	relay := func(to, from net.Conn) {
		io.Copy(to, from)
		to.Close()
	}
	l := testutil.Listen(t, "tcp")
	go func() {
		for {
			browser, err := l.Accept()
			if err != nil {
				return
			}
			node, err := net.Dial("unix", socket)
			if err != nil {
				browser.Close()
				continue
			}
			go relay(node, browser)
			go relay(browser, node)
		}
	}()
	return l.Addr().String()
}
