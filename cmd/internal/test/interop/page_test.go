package interop

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// loadWarning matches the warnings that a healthy cluster may show on a busy machine.
var loadWarning = regexp.MustCompile(
	`^Warning: n\d: (short of CPU|one client sends|slow disk|the disk is slow|the other voters take)`)

// TestPage checks in a real browser that the admin web page shows the cluster's status, and keeps doing so after the
// node that served the page dies.
func TestPage(t *testing.T) {
	needs(t, "chromium")
	t.Parallel()
	f := newTestCluster(t, 3, 0)
	free := f.servePages(t)
	b := startBrowser(t)
	b.resize(1280, 900)
	url := func(node int) string { return "http://" + free[node] + "/" }
	b.open(url(0))
	see := func(want ...string) {
		t.Helper()
		var page string
		testutil.Until(t, func() error {
			page = b.eval("document.documentElement.outerHTML")
			for _, w := range want {
				if !regexp.MustCompile(w).MatchString(page) {
					return fmt.Errorf("the page does not match %s. It says:\n%s", w, b.eval("document.body.innerText"))
				}
			}
			return nil
		})
		if strings.Contains(page, "undefined") || strings.Contains(page, "NaN") {
			t.Errorf("the page contains undefined or NaN:\n%s", page)
		}
	}
	// The headline has a mark and a count if there are warnings.
	const serving = `>(\* )?The cluster is serving with 3 of 3 nodes\.( There (is 1 warning|are \d+ warnings)\.)?<`
	see("as seen by n1", `n\d is the leader, term \d+`, `>n1</th>`, `>n2</th>`, `>n3</th>`, `<polyline class="c0"`,
		`<polyline class="c1"`, `<polyline class="c2"`, serving)
	const warnings = `[...document.querySelectorAll("#problems .warning")].map(li => li.textContent).join("\n")`
	for warning := range strings.Lines(b.eval(warnings)) {
		if t.Log(warning); !loadWarning.MatchString(warning) {
			t.Error("a busy machine does not explain this warning about a healthy cluster")
		}
	}
	// layout is a JavaScript expression that returns the position of each header cell within the table of nodes.
	// The table itself moves if a busy machine causes many warnings.
	const layout = `[...document.querySelectorAll("#nodes th")].map(th => {
		const box = th.getBoundingClientRect();
		return [th.textContent, box.x, Math.round(box.y - th.closest("table").getBoundingClientRect().y)];
	}).join(" ")`
	before := b.eval(layout)
	b.resize(360, 740)
	if b.eval("document.documentElement.scrollWidth <= innerWidth") != "true" {
		t.Error("the page needs horizontal scrolling on a small screen")
	}
	b.resize(1280, 900)
	f.nodes[0].Kill()
	b.waitForURL(url(1), url(2))
	see("as seen by n[23]", `id="headline"[^>]*>! The cluster is serving with 2 of 3 nodes\. n1 is down\.`,
		`<li class="problem">n1: unreachable`, `class="problem"><th [^>]*>n1</th>`)
	if after := b.eval(layout); after != before {
		t.Errorf("the cells have moved from\n%s\nto\n%s", before, after)
	}
}

// servePages restarts each node with an admin port for its live page, and returns the addresses of those ports.
func (f *testCluster) servePages(t *testing.T) (addresses []string) {
	addresses, err := procs.FreeAddresses(len(f.nodes))
	testutil.OK(t, err)
	for i, n := range f.nodes {
		testutil.OK(t, n.Stop())
		n.Command = append(n.Command, "-admin", "IP:"+addresses[i])
	}
	f.ensureRunning(t)
	return addresses
}
