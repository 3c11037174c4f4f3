//go:build linux && amd64

package diskerrors

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	// settingPrefix starts the environment variables into which the Makefile copies its variables.
	settingPrefix = "DISTCACHE_DISK_ERRORS"
	// defaultSample is the percentage of the optional cases that run; see isRequired.
	defaultSample = 5
	// jobsPerCPU is how many cases run concurrently per CPU. Most of the time, a case waits for a node's timers.
	jobsPerCPU = 8
)

// TestDiskErrors runs the cases that the settings SCENARIOS, SAMPLE and SEED select, or the one case CASE.
func TestDiskErrors(t *testing.T) {
	if os.Getenv(settingPrefix) == "" {
		t.Skip(`"make disk-errors" runs this test`)
	}
	sample, seed := numberSetting(t, "SAMPLE", 0, defaultSample), numberSetting(t, "SEED", 0, 1)
	jobs := numberSetting(t, "JOBS", 1, jobsPerCPU*runtime.NumCPU())
	if text := os.Getenv(settingPrefix + "_CASE"); text != "" {
		c, err := parseCase(text)
		testutil.OK(t, err)
		newLab(t, []scenario{c.scenario}).repeat(t, c)
		return
	}
	scenarios, err := selectScenarios(os.Getenv(settingPrefix + "_SCENARIOS"))
	testutil.OK(t, err)
	l, began := newLab(t, scenarios), time.Now()
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	var cases []testCase
	for _, s := range scenarios {
		// These runs do not overlap, because a busy machine would merge flushes, and so shorten the lists of calls.
		control := l.run(t, testCase{scenario: s}, l.newPeers(t))
		if !control.isWrong {
			cases = append(cases, plan(s, control.calls, sample, random)...)
		}
	}
	// Mixing the scenarios balances the use of memory and CPUs.
	random.Shuffle(len(cases), func(i, j int) { cases[i], cases[j] = cases[j], cases[i] })
	fmt.Printf("running %d cases of %d scenarios, with SAMPLE=%d SEED=%d JOBS=%d\n", len(cases), len(scenarios), sample,
		seed, jobs)
	report(t, scenarios, l.runAll(t, cases, jobs))
	fmt.Printf("the sweep took %v\n", time.Since(began).Round(time.Second))
}

// numberSetting returns the setting with the given name, which must be at least minimum.
func numberSetting(t *testing.T, name string, minimum, byDefault int) int {
	text := cmp.Or(os.Getenv(settingPrefix+"_"+name), strconv.Itoa(byDefault))
	n, err := strconv.Atoi(text)
	if err != nil || n < minimum {
		t.Fatalf("%s must be a number of at least %d, but is %q", name, minimum, text)
	}
	return n
}

// A lab holds what all cases share.
type lab struct {
	bin       string // bin is the directory of dc_server and dc_admin.
	dir       string // dir holds a directory for each running case.
	templates map[templateKey]*template
}

// newLab builds the programs, and the templates of the scenarios. It skips the test if the kernel lacks a feature.
func newLab(t *testing.T, scenarios []scenario) *lab {
	if err := syscallfault.Supported(); err != nil {
		testutil.Missing(t, "%v", err)
	}
	bin, err := testutil.Programs(t.TempDir(), "dc_server", "dc_admin")
	testutil.OK(t, err)
	dir, err := os.MkdirTemp("/dev/shm", "dc-") // The disk is a model, so real fsyncs would only take time.
	if err != nil {
		dir = testutil.ShortDir(t)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	l := &lab{bin: bin, templates: map[templateKey]*template{}}
	l.dir, err = filepath.EvalSymlinks(dir)
	testutil.OK(t, err)
	for _, s := range scenarios {
		if key := s.templateKey(); l.templates[key] == nil {
			l.templates[key] = l.buildTemplate(t, s)
		}
	}
	return l
}

// newPeers returns three addresses for the traffic between nodes. Cases that do not overlap may share them.
func (l *lab) newPeers(t *testing.T) []string {
	peers, err := procs.FreeAddresses(3)
	testutil.OK(t, err)
	return peers
}

// repeat runs one case, and prints its calls and logs.
func (l *lab) repeat(t *testing.T, c testCase) {
	o := l.run(t, c, l.newPeers(t))
	for _, p := range o.calls {
		fmt.Println(p.Call, p.File, p.N)
		if p == c.fault.Point {
			fmt.Println("^ this call has failed")
		}
	}
	fmt.Print(o.logs)
	if c.hasFault() && !o.wasReached {
		t.Error("the activity has not made that call; the number of some calls depends on timing")
	}
}

// runAll runs the cases, jobs at a time, and returns their tallies by the name of their scenario.
func (l *lab) runAll(t *testing.T, cases []testCase, jobs int) map[string]tally {
	var mu sync.Mutex
	tallies, done := map[string]tally{}, 0
	queue := make(chan testCase, len(cases))
	for _, c := range cases {
		queue <- c
	}
	close(queue)
	var workers sync.WaitGroup
	for range jobs {
		peers := l.newPeers(t)
		workers.Go(func() {
			for c := range queue {
				o := l.run(t, c, peers)
				mu.Lock()
				tallies[c.scenario.String()] = tallies[c.scenario.String()].plus(o.tally())
				if done++; done%500 == 0 {
					fmt.Printf("%d of %d cases have run\n", done, len(cases))
				}
				mu.Unlock()
			}
		})
	}
	workers.Wait()
	return tallies
}

// A tally counts cases. The reached cases have made the call of their fault, and the loud cases have then seen an error
// or a stopped node.
type tally struct{ cases, reached, loud, wrong int }

func (a tally) plus(b tally) tally {
	return tally{a.cases + b.cases, a.reached + b.reached, a.loud + b.loud, a.wrong + b.wrong}
}

func (o outcome) tally() tally {
	count := map[bool]int{true: 1}
	return tally{1, count[o.wasReached], count[o.wasReached && o.wasLoud], count[o.isWrong]}
}

// report prints a table of the tallies.
func report(t *testing.T, scenarios []scenario, tallies map[string]tally) {
	var table strings.Builder
	row := func(name string, n tally) {
		fmt.Fprintf(&table, "%-24s %7d %7d %7d %7d\n", name, n.cases, n.reached, n.loud, n.wrong)
	}
	var all tally
	for _, s := range scenarios {
		n := tallies[s.String()]
		if n.reached == 0 {
			t.Errorf("no call of %s has failed", s)
		}
		row(s.String(), n)
		all = all.plus(n)
	}
	row("all", all)
	fmt.Printf("%-24s %7s %7s %7s %7s\n%s", "scenario", "cases", "reached", "loud", "wrong", &table)
}
