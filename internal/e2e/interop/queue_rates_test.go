package interop

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/distcache/distcache/internal/testkit/testutil"
)

// These environment variables configure TestQueueRates. "make bench-queues" sets them.
const (
	queueRounds  = "DISTCACHE_QUEUES"         // the number of rounds
	queueTime    = "DISTCACHE_QUEUES_TIME"    // the duration of one measurement
	queueBacklog = "DISTCACHE_QUEUES_BACKLOG" // the number of waiting jobs
	// queueOther is the path of another build's dc_server, with its dc_client in the same directory.
	queueOther = "DISTCACHE_QUEUES_OTHER"
)

// A queueSystem is a job queue on one of the systems that TestQueueRates compares, with one result per round.
type queueSystem struct {
	name string
	*jobQueue
	rates  []float64 // jobs per second
	writes []float64 // the median latency of concurrent session writes, in milliseconds
}

// TestQueueRates measures the jobs per second of Sidekiq and BullMQ on this build, on another build, and on Redis with
// appendfsync always. The systems alternate, and only the workers of one system run at a time. The test enforces no
// performance target: it fails only if a job is lost or duplicated.
func TestQueueRates(t *testing.T) {
	if os.Getenv(queueRounds) == "" {
		t.Skip("run \"make bench-queues\" to enable this benchmark")
	}
	rounds, backlog := positiveSetting(t, queueRounds, 0), positiveSetting(t, queueBacklog, largeBacklog)
	duration, err := time.ParseDuration(cmp.Or(os.Getenv(queueTime), measuredTime.String()))
	testutil.OK(t, err)
	for _, w := range queueFrameworks() {
		t.Run(w.name, func(t *testing.T) {
			needs(t, w.needs...)
			w.installModules(t, t)
			systems := startQueueSystems(t, w, backlog)
			order := slices.Clone(systems)
			for round := range rounds {
				for _, s := range order {
					workers := s.startWorkers(t)
					rate, write := workers.measure(t, duration)
					workers.stop(t)
					s.rates, s.writes = append(s.rates, rate), append(s.writes, write.Seconds()*1e3)
					t.Logf("round %d, %s: %.0f jobs per second", round+1, s.name, rate)
				}
				slices.Reverse(order)
			}
			for _, s := range systems {
				s.check(t)
			}
			t.Logf("backlog of %d, median (lowest to highest round):\n%s", backlog, formatQueueRates(systems))
		})
	}
}

// positiveSetting returns the number in the named environment variable, or the default if the variable is empty.
func positiveSetting(t *testing.T, name string, deflt int) int {
	n, err := strconv.Atoi(cmp.Or(os.Getenv(name), strconv.Itoa(deflt)))
	if err != nil || n < 1 {
		t.Fatalf("%s must be a number above 0, not %q", name, os.Getenv(name))
	}
	return n
}

// startQueueSystems starts the systems to compare, this build first, and fills a job queue on each.
func startQueueSystems(t *testing.T, w framework, backlog int) (systems []*queueSystem) {
	add := func(name, workersAt, othersAt string) {
		systems = append(systems, &queueSystem{name: name, jobQueue: fillQueue(t, w, backlog, workersAt, othersAt)})
	}
	addBuild := func(name, dir string) {
		f := newTestClusterFrom(t, dir, 3, 2, "-timeout", "30s")
		add(name, f.places[0].redis, f.places[1].redis)
	}
	addBuild("this build", bin)
	if other := os.Getenv(queueOther); other != "" {
		addBuild("other build", filepath.Dir(other))
	}
	if isInstalled("redis-server") {
		_, at := startDurableRedis(t)
		add("Redis", at, at)
	} else {
		t.Log("redis-server is missing, so there is no comparison with Redis")
	}
	return systems
}

// formatQueueRates returns a table of the results. It compares the first system with the others, round by round.
func formatQueueRates(systems []*queueSystem) string {
	var out strings.Builder
	table := tabwriter.NewWriter(&out, 0, 0, 3, ' ', 0)
	fmt.Fprintf(table, "\tjobs per second\tmedian session write, ms\trate of %s divided by it\n", systems[0].name)
	for i, s := range systems {
		ratio := "-"
		if i > 0 {
			var ratios []float64
			for round, rate := range s.rates {
				ratios = append(ratios, systems[0].rates[round]/rate)
			}
			ratio = formatSpread(2, ratios)
		}
		fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", s.name, formatSpread(0, s.rates), formatSpread(1, s.writes), ratio)
	}
	table.Flush()
	return out.String()
}

// formatSpread formats the median and the range of values with the given number of decimals.
func formatSpread(decimals int, values []float64) string {
	v := slices.Sorted(slices.Values(values))
	median := (v[(len(v)-1)/2] + v[len(v)/2]) / 2
	return fmt.Sprintf("%.[1]*[2]f (%.[1]*[3]f to %.[1]*[4]f)", decimals, median, v[0], v[len(v)-1])
}

func TestFormatQueueRates(t *testing.T) {
	got := formatQueueRates([]*queueSystem{
		{name: "new", rates: []float64{300, 100, 800}, writes: []float64{3, 1, 2}},
		{name: "old", rates: []float64{100, 200, 200}, writes: []float64{4, 6, 5}},
	})
	want := "      jobs per second    median session write, ms   rate of new divided by it\n" +
		"new   300 (100 to 800)   2.0 (1.0 to 3.0)           -\n" +
		"old   200 (100 to 200)   5.0 (4.0 to 6.0)           3.00 (0.50 to 4.00)\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}
