package interop

import (
	"fmt"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/internal/test/workload"
)

// TestPageShowsCapacity checks in a real browser that the page marks the databases that need attention, and that the
// bars of the databases fit on a laptop's screen.
func TestPageShowsCapacity(t *testing.T) {
	needs(t, "chromium")
	t.Parallel()
	f := newTestCluster(t, 1, 1)
	node := f.nodes[0]
	free, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	testutil.OK(t, node.Stop())
	node.Command = append(node.Command, "-admin", "IP:"+free[0], "-sessions", "1000")
	f.ensureRunning(t)

	conn, err := workload.Dial(f.places[0].redis, testutil.Timeout)
	testutil.OK(t, err)
	defer conn.Close()
	fill := func(db, keys int) error {
		_, err := conn.Do("SELECT", fmt.Sprint(db))
		for i := 0; i < keys && err == nil; i++ {
			_, err = conn.Do("SETEX", fmt.Sprint(i), "3600", "value")
		}
		return err
	}
	const barsOnFirstScreen = 16
	for db := range barsOnFirstScreen {
		testutil.OK(t, fill(db, 1))
	}
	socket := "UNIX:" + filepath.Join(node.Dir, "admin.sock")
	admin := filepath.Join(bin, "dc_admin")
	output(t, admin, "-connect", socket, "limit", "1", "-max-keys", "10")
	output(t, admin, "-connect", socket, "limit", "2", "-max-keys", "10", "-keep")
	output(t, admin, "-connect", socket, "limit", "15", "-max-keys", "10", "-keep")
	testutil.OK(t, fill(1, 20))
	testutil.OK(t, fill(2, 9))

	b := startBrowser(t)
	b.open("http://" + free[0] + "/")
	if fill(15, 11) == nil {
		t.Fatal("the full database accepted a write")
	}
	// rows is a JavaScript expression that returns the severity and the text of each element of interest.
	const rows = `[...document.querySelectorAll("#headline, #capacity li, figure")]
		.map(e => "[" + e.className + "] " + e.innerText.replaceAll("\n", " ")).join("\n")`
	testutil.Until(t, func() error {
		got := b.eval(rows)
		for _, want := range []string{
			`\[problem\] .* Database 15 refuses writes\.`,
			`\[\] All keys 4 % 4\d of 1,000`,
			`\[\] Database 1 100 % 10 of 10 keys, .* evicts at its limit`,
			`\[warning\] Database 2 90 % 9 of 10 keys, .* nearly full`,
			`\[problem first-database\] Database 15 100 % 10 of 10 keys, .* refusing writes`,
			`Keys .* keys 4\d`,
			`Evictions and refusals per second .* evicted \d`,
		} {
			if !regexp.MustCompile(want).MatchString(got) {
				return fmt.Errorf("the page does not match %s. It says:\n%s", want, got)
			}
		}
		return nil
	})
	b.checkFirstScreen()
	b.resize(360, 740)
	if b.eval("document.documentElement.scrollWidth <= innerWidth") != "true" {
		t.Error("the page needs horizontal scrolling on a small screen")
	}
}

// checkFirstScreen checks that the problems and the bars fit on a laptop's screen.
func (b *browser) checkFirstScreen() {
	b.t.Helper()
	b.resize(1366, 650) // what a browser leaves of 768 pixels
	if b.eval(`document.getElementById("summary").getBoundingClientRect().bottom <= innerHeight`) != "true" {
		b.t.Error("the problems and the bars are not on the first screen")
	}
}
