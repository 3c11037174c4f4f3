package interop

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestPageStaysInTunnel checks that a page that came through a tunnel does not leave for another node's address, which
// the browser probably cannot reach, and that it recovers with its node.
func TestPageStaysInTunnel(t *testing.T) {
	needs(t, "chromium")
	t.Parallel()
	f := newTestCluster(t, 3, 0)
	f.servePages(t)
	b := startBrowser(t)
	tunnel := "http://" + forwardSocket(t, filepath.Join(f.nodes[0].Dir, "admin.sock")) + "/"
	b.open(tunnel)
	waitForHeadline := func(want string) (headline string) {
		t.Helper()
		testutil.Eventually(t, "the headline has "+want, func() bool {
			headline = b.eval(`document.getElementById("headline")?.textContent`)
			if b.url != tunnel {
				t.Fatalf("the page has left for %s", b.url)
			}
			return strings.Contains(headline, want)
		})
		return headline
	}
	waitForHeadline("serving with 3 of 3 nodes")
	f.nodes[0].Kill()
	if headline := waitForHeadline("No response from this node"); strings.Contains(headline, "another node") {
		t.Fatalf("the page is about to leave: %s", headline)
	}
	f.ensureRunning(t)
	waitForHeadline("serving with 3 of 3 nodes")

	// The nodes of this test have only loopback addresses, so the other cases are put to the page's function.
	for _, c := range []struct {
		opened, advertised string
		want               bool
	}{
		{"http://localhost:9100/", "http://10.0.0.1:9100/", true},
		{"http://127.0.0.1:9100/", "http://cache1:9100/", true},
		{"http://[::1]:9100/", "http://10.0.0.1:9100/", true},
		{"http://gateway:19100/", "http://10.0.0.1:9100/", true},
		{"http://localhost:9100/", "", true},
		{"http://cache1:9100/", "", false},
		{"http://cache1:9100/", "http://10.0.0.1:9100/", false},
		{"http://localhost:9100/", "http://127.0.0.1:9100/", false},
	} {
		call := fmt.Sprintf("isTunneled(%q, %q)", c.opened, c.advertised)
		if got := b.eval(call); got != fmt.Sprint(c.want) {
			t.Errorf("%s is %s", call, got)
		}
	}
}
