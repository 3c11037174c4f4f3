package interop

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/data/keymemory"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// A pageTest has three nodes with long names and live pages, a proxy, and a browser.
type pageTest struct {
	*testCluster
	*browser
	pages     []string // the URL of each node's page
	proxyPage string
}

// newPageTest starts a pageTest, whose nodes get the given flags.
func newPageTest(t *testing.T, flags ...string) *pageTest {
	needs(t, "chromium")
	t.Parallel()
	admins, err := procs.FreeAddresses(4)
	testutil.OK(t, err)
	p := &pageTest{testCluster: new(testCluster), proxyPage: "http://" + admins[3] + "/"}
	cfg := daemons.Config{Program: []string{filepath.Join(bin, "dc_server")}, Dir: t.TempDir()}
	for i := range 3 {
		n, err := daemons.NewServer(cfg, fmt.Sprint("sessions-prod-eu-", i+1))
		testutil.OK(t, err)
		p.nodes = append(p.nodes, n)
		p.pages = append(p.pages, "http://"+admins[i]+"/")
	}
	p.nodes.KillOnCleanup(t)
	for i, n := range p.nodes {
		n.Flags(append([]string{"-cluster", p.nodes.Members(), "-admin", "IP:" + admins[i]}, flags...)...)
	}
	at := freeEndpoints(t)
	proxy := p.nodes.Proxy("proxy", bin, "-redis", "IP:"+at.redis, "-admin", "IP:"+admins[3])
	proxy.KillOnCleanup(t)
	testutil.OK(t, proxy.Start())
	p.proxies, p.places = []*procs.Process{proxy}, []endpoints{at}
	p.ensureRunning(t)
	p.browser = startBrowser(t)
	return p
}

// fill stores keys in database db, and returns the first error.
func (p *pageTest) fill(db, keys int) error {
	conn, err := workload.Dial(p.places[0].redis, testutil.Timeout)
	testutil.OK(p.t, err)
	defer conn.Close()
	_, err = conn.Do("SELECT", fmt.Sprint(db))
	step := max(50, min(1000, keys/50))
	for from := 0; from < keys && err == nil; from += step {
		args := []string{"MSET"}
		for i := from; i < min(keys, from+step); i++ {
			args = append(args, fmt.Sprint(i), "value")
		}
		_, err = conn.Do(args...)
	}
	return err
}

// text returns the visible text of the elements that match selector, on one line.
func (b *browser) text(selector string) string {
	b.t.Helper()
	all := b.eval(fmt.Sprintf(`[...document.querySelectorAll(%q)].map(e => e.innerText).join(" ")`, selector))
	return strings.Join(strings.Fields(all), " ")
}

// waitForText waits until the visible text of the elements that match selector matches pattern.
func (b *browser) waitForText(selector, pattern string) {
	b.t.Helper()
	testutil.Until(b.t, func() error {
		if got := b.text(selector); !regexp.MustCompile(pattern).MatchString(got) {
			return fmt.Errorf("%s does not match %s. It says: %s", selector, pattern, got)
		}
		return nil
	})
}

// cutOff is a JavaScript expression that lists the text of the elements whose content does not fit in them. On a small
// screen, the headers of a table are only for screen readers.
const cutOff = `[...document.querySelectorAll("html, h1, p, ul, li, li > *, tbody :is(th, td), figcaption")]
	.filter(e => e.clientWidth > 0)
	.filter(e => e.scrollWidth > e.clientWidth + 1 || e.tagName !== "HTML" && e.scrollHeight > e.clientHeight + 1)
	.map(e => e.tagName + " " + e.innerText.slice(0, 80)).join("\n")`

// brokenHeaders is a JavaScript expression that lists the words of column headers that are split across lines, or reach
// into the next column.
const brokenHeaders = `[...document.querySelectorAll("thead th")].flatMap(th =>
	[...th.textContent.matchAll(/\S+/g)].filter(word => {
		const range = new Range();
		range.setStart(th.firstChild, word.index);
		range.setEnd(th.firstChild, word.index + word[0].length);
		return range.getClientRects().length > 1 ||
			range.getBoundingClientRect().right > th.getBoundingClientRect().right;
	})).join(" ")`

// minTableWidth is the width of the narrowest window that shows tables instead of cards, in pixels.
const minTableWidth = 1153

// checkLayout checks that no text is cut off on a laptop, in a narrow window or on a phone. If DISTCACHE_SCREENSHOTS
// names a directory, it saves these views there under the given name.
func (b *browser) checkLayout(name string) {
	b.t.Helper()
	for _, width := range []int{390, minTableWidth, 1280} {
		b.resize(width, 1000)
		if texts := b.eval(cutOff); texts != "" {
			b.t.Errorf("%s: at a width of %d pixels, these are cut off:\n%s", name, width, texts)
		}
		if words := b.eval(brokenHeaders); words != "" && width >= minTableWidth {
			b.t.Errorf("%s: at a width of %d pixels, these headers are broken: %s", name, width, words)
		}
		if dir := os.Getenv("DISTCACHE_SCREENSHOTS"); dir != "" {
			var image struct{ Data []byte }
			b.do("Page.captureScreenshot", map[string]any{}, &image)
			testutil.OK(b.t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%d.png", name, width)), image.Data, 0o644))
		}
	}
}

func TestPageGoesOnlyToANodeThatResponds(t *testing.T) {
	p := newPageTest(t)
	p.open(p.pages[0])
	p.waitForText("#headline", "serving with 3 of 3 nodes")
	// The third node still accepts connections, but does not respond.
	testutil.OK(t, p.nodes[2].Freeze())
	p.nodes[0].Kill()
	p.nodes[1].Kill()
	p.waitForText("#headline", "No response from this node since .* Looking for another node")
	// Count the attempts to switch, in order to wait for two more.
	p.eval(`var attempts = 0; { const original = switchPage; switchPage = () => (attempts++, original()); }`)
	testutil.Eventually(t, "the page has tried twice", func() bool { return p.eval("attempts >= 2") == "true" })
	if p.url != p.pages[0] {
		t.Fatalf("the page has left for %s", p.url)
	}
	const look = `(s => s.filter + " " + s.opacity)(getComputedStyle(document.getElementById("leader")))`
	if got := p.eval(look); got != "grayscale(1) 1" { // Transparency would cost contrast.
		t.Errorf("the stale page names the leader with the filter and opacity %s", got)
	}
	p.waitForText("#problems", "^No response from this node")
	p.checkLayout("1-waiting")

	testutil.OK(t, p.nodes[2].Signal(syscall.SIGCONT))
	p.waitForURL(p.pages[2])
	p.waitForText("#headline", `^! The cluster is not serving: it needs 2 of its 3 voters\.`)
	p.checkLayout("1-switched")
}

func TestPagesWithoutAQuorum(t *testing.T) {
	p := newPageTest(t)
	p.nodes[0].Kill()
	p.nodes[1].Kill()
	p.open(p.proxyPage)
	p.waitForText("#headline", `^! The proxy is not serving: no server is ready\. .* down\.`)
	p.checkLayout("2-proxy")

	// The proxy's health checks now fail at the last node.
	p.open(p.pages[2])
	p.waitForText("#headline", `^! The cluster is not serving`)
	p.waitForText(`#nodes td[data-name="Failed/s"]`, `\d`)
	if problems := p.text("#problems"); strings.Contains(problems, "of its requests fail") {
		t.Errorf("the problems understate the outage: %s", problems)
	}
	p.checkLayout("7-no-quorum")
}

func TestPageMovesToANodeThatReturns(t *testing.T) {
	p := newPageTest(t)
	p.open(p.pages[0])
	p.waitForText("#headline", "serving with 3 of 3 nodes")
	p.nodes[1].Kill()
	p.waitForText("#headline", "serving with 2 of 3 nodes")
	p.nodes[2].Kill()
	p.waitForText("#headline", "not serving.* are down")
	// After a restart, only the page remembers where the other nodes were.
	p.nodes[0].Kill()
	p.waitForText("#headline", "No response from this node .* Looking for another node")
	testutil.OK(t, p.nodes[0].Start())
	p.waitForText("#headline", "not serving.* are down")
	p.nodes[0].Kill()
	p.waitForText("#headline", "No response from this node")
	testutil.OK(t, p.nodes[2].Start())
	p.waitForURL(p.pages[2])
}

func TestOnlyAProxysPageCountsRequests(t *testing.T) {
	p := newPageTest(t)
	p.open(p.pages[0])
	p.waitForText("#nodes thead", "Messages/s")
	p.waitForText("figcaption", "Messages per second")
	p.waitForText("#messages-note", "a proxy's messages, not its clients' commands")
	p.open(p.proxyPage)
	p.waitForText("#protocols thead", "Requests/s")
	p.waitForText("figcaption", "Requests per second")
}

func TestHeadlineNamesANearlyFullDisk(t *testing.T) {
	p := newPageTest(t)
	testutil.OK(t, p.nodes[1].Stop())
	p.nodes[1].Command = append(p.nodes[1].Command, "-disk-reserve", "1000000GiB")
	p.ensureRunning(t)
	p.open(p.pages[0])
	p.waitForText("#headline", `^! The cluster is serving with 3 of 3 nodes\. \S+-2: the disk is nearly full\.`)
	p.checkLayout("9-disk")
}

func TestHiddenPageNoticesAnOutage(t *testing.T) {
	p := newPageTest(t)
	p.open(p.pages[0])
	p.waitForText("#headline", "serving with 3 of 3 nodes")
	var other struct{ TargetID string }
	p.do("Target.createTarget", map[string]any{"url": "about:blank"}, &other)
	testutil.Eventually(t, "the tab is hidden", func() bool { return p.eval("document.hidden") == "true" })
	p.nodes.Kill()
	killed := p.eval("new Date().toISOString()")
	testutil.Eventually(t, "the title has the mark of a problem", func() bool {
		return strings.HasPrefix(p.eval("document.title"), "! ") && strings.Contains(p.text("#headline"), "No response")
	})
	since := p.eval("clock(lastResponse)")
	testutil.Eventually(t, "the clock has moved on", func() bool {
		return p.eval(fmt.Sprintf("Date.now() - new Date(%q) > 3000", killed)) == "true"
	})
	p.do("Page.bringToFront", map[string]any{}, new(any))
	p.waitForText("#headline", "No response from this node since "+strings.Join(strings.Fields(since), " "))
	p.checkLayout("3-hidden")
}

func TestPageShowsExactNumbersAndWarnings(t *testing.T) {
	p := newPageTest(t, "-sessions", "1500")
	testutil.OK(t, p.fill(0, 1248)) // One key is there already.
	p.open(p.pages[0])
	p.waitForText("#capacity", "All keys 83 % 1,249 of 1,500 nearly full .* Database 0 .* 1,249 keys")
	p.checkLayout("4-exact")
	p.waitForText("#problems", "Warning: the store is nearly full: all keys 1,249 of 1,500")
	p.waitForText("#headline", `^\* The cluster is serving .* warning`)
	p.checkLayout("7-nearly-full")
	for call, want := range map[string]string{"count(999600)": "1 M", "count(999400)": "999 k", "count(999.7)": "1 k",
		"bytes(1048570)": "1 MiB", "time(0.9997)": "1 s", "time(0.0012)": "1.2 ms"} {
		if got := p.eval(call); got != want {
			t.Errorf("%s is %s, want %s", call, got, want)
		}
	}
}

func TestPagesAgreeAfterARestart(t *testing.T) {
	p := newPageTest(t, "-sessions", "1000")
	p.admin(t, "limit", "1", "-max-keys", "100")
	testutil.OK(t, p.fill(1, 300))
	testutil.OK(t, p.fill(2, 1200)) // This database loses keys to the cluster's limit.
	testutil.OK(t, p.nodes[0].Stop())
	p.ensureRunning(t)
	for i, name := range []string{"5-restarted", "5-other"} {
		p.open(p.pages[i])
		p.waitForText("#capacity", "Database 1 .* evicts at its limit Database 2 .* lost keys$")
		p.waitForText("#problems", "keys were evicted from database 2")
		p.waitForText("#databases-section", fmt.Sprintf(`counted since %s started, \d+ (s|min) ago`, p.nodes[i].Name))
		p.checkLayout(name)
	}
}

func TestPageKeepsASelection(t *testing.T) {
	p := newPageTest(t)
	status, err := p.nodes[0].Status(t.Context())
	testutil.OK(t, err)
	for _, c := range []struct{ name, page, selector, text string }{
		{"6-proxy", p.proxyPage, "#leader", status.ClusterID},
		{"6-names", p.pages[0], "#nodes", "sessions-prod-eu-2"},
		{"6-cluster-id", p.pages[0], "#leader", status.ClusterID},
	} {
		p.open(c.page)
		p.waitForText(c.selector, c.text)
		p.eval(fmt.Sprintf(`{
			const texts = document.createTreeWalker(document.querySelector(%q), NodeFilter.SHOW_TEXT), wanted = %q;
			while (!texts.nextNode().data.includes(wanted));
			const node = texts.currentNode, from = node.data.indexOf(wanted);
			getSelection().setBaseAndExtent(node, from, node, from + wanted.length);
		}`, c.selector, c.text))
		for range 2 {
			before := p.eval("String(lastResponse)")
			testutil.Eventually(t, "a refresh", func() bool { return p.eval("String(lastResponse)") != before })
		}
		if got := p.eval("String(getSelection())"); got != c.text {
			t.Errorf("%s: the selection is %q, want %q", c.name, got, c.text)
		}
		p.checkLayout(c.name)
	}
}

func TestPageShowsTheMemoryForKeys(t *testing.T) {
	p := newPageTest(t, "-memory-limit", "64MiB", "-timeout", "1m") // Large writes are slow on a busy machine.
	testutil.OK(t, p.proxies[0].Stop())
	p.proxies[0].Command = append(p.proxies[0].Command, "-timeout", "1m")
	testutil.OK(t, p.proxies[0].Start())
	p.ensureRunning(t)
	var fit int
	testutil.Eventually(t, "the node knows its limit", func() bool {
		status, err := p.nodes[0].Status(t.Context())
		fit = int(status.KeyMemoryLimit / keymemory.PerKey)
		return err == nil && fit > 0
	})
	p.open(p.pages[0])
	testutil.OK(t, p.fill(0, fit*85/100))
	p.waitForText("#capacity .warning", `^Key memory 8\d % .* nearly full Database 0 8\d % .* fills the memory$`)
	p.waitForText("#problems .warning", `8\d% of the keys that fit in memory`)
	p.checkLayout("8-memory-warning")
	if err := p.fill(1, fit); err == nil || !strings.Contains(err.Error(), "OOM") {
		t.Fatalf("filling the memory ends with %v", err)
	}
	p.waitForText("#capacity .problem", `^Key memory .* refusing keys`)
	p.waitForText("#problems .problem", "new keys are refused")
	p.waitForText("#headline", `^! .* Memory is full, and database 0 holds the most\. New keys are refused\.`)

	// Only the leader counts these refusals.
	follower := (slices.Index(p.nodes, p.waitForLeader(t)) + 1) % len(p.nodes)
	p.open(p.pages[follower])
	p.waitForText("#databases tbody", `^any .* memory is full . [1-9]`)
	testutil.Eventually(t, "the follower's chart shows refusals", func() bool {
		redisCommand(p.places[0].redis, "SET", "refused", "value")
		return regexp.MustCompile(`refused writes [0.]*[1-9]`).MatchString(p.text("figure"))
	})
	p.checkLayout("8-memory-full")
}
