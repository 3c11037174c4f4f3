package metrics_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

const (
	entriesPerSecond = 5000
	// eventTime is when something happens to a simulated cluster.
	eventTime = 4 * time.Minute
)

// A simulatedScrape is one scrape of a node of a simulated cluster.
type simulatedScrape struct {
	node    int
	round   int            // round numbers the node's scrapes. It is 0 for the first scrape from eventTime on.
	failed  bool           // failed is true if the node is down.
	metrics map[string]int // metrics holds the values by name, without the prefix "distcache_raft_".
}

// recordCluster simulates three busy nodes that are scraped in turn, each once per interval. It calls change for each
// scrape from eventTime on.
func recordCluster(interval, evaluation time.Duration, change func(*simulatedScrape)) recording {
	const nodes = 3
	r := recording{step: interval / nodes, evaluation: evaluation, length: 12 * time.Minute}
	steps := int(r.length / r.step)
	values := map[string][]string{}
	for step := range steps {
		now := time.Duration(step) * r.step
		s := simulatedScrape{node: step % nodes, round: int((now - eventTime) / interval), metrics: map[string]int{
			"applied_index": entriesPerSecond * int(now.Seconds()), "lag_entries": 0, "has_leader": 1,
			"voter": 1, `members{kind="voter"}`: nodes, "level": 1, "reads_level": 1,
		}}
		if now >= eventTime {
			change(&s)
		}
		for name, value := range s.samples() {
			series := withTarget(name, s.node)
			if values[series] == nil {
				values[series] = slices.Repeat([]string{"_"}, steps)
			}
			values[series][step] = value
		}
	}
	for series, list := range values {
		r.series = append(r.series, timeSeries{series, strings.Join(list, " ")})
	}
	return r
}

// samples returns what Prometheus stores for s, by metric, in promtool's notation.
func (s simulatedScrape) samples() map[string]string {
	samples := map[string]string{"up": "1"}
	for name, value := range s.metrics {
		samples["distcache_raft_"+name] = fmt.Sprint(value)
	}
	if s.failed {
		for name := range samples {
			samples[name] = "stale"
		}
		samples["up"] = "0"
	}
	return samples
}

// withTarget adds the labels job and instance of the given node to series, which may have labels already.
func withTarget(series string, node int) string {
	name, labels, _ := strings.Cut(strings.TrimSuffix(series, "}"), "{")
	return fmt.Sprintf(`%s{job="distcache",instance="n%d",%s}`, name, node, labels)
}

// TestAlertsWithScrapeOffsets checks the rules that compare nodes, whose samples are never from the same time.
func TestAlertsWithScrapeOffsets(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "promtool")
	for _, c := range []struct {
		name   string
		change func(*simulatedScrape)
		want   []string
	}{
		{"healthy", func(*simulatedScrape) {}, nil},
		{"one restart per round", func(s *simulatedScrape) { s.failed = s.round == 2-s.node }, nil},
		{"two restarts in one round", func(s *simulatedScrape) { s.failed = s.round == 0 && s.node < 2 }, nil},
		{"upgrade", func(s *simulatedScrape) {
			s.metrics["level"] = 2
			s.metrics["reads_level"] = 2
		}, nil},
		{"stuck", func(s *simulatedScrape) {
			if s.node == 1 {
				s.metrics["applied_index"] = entriesPerSecond * int(eventTime.Seconds())
			}
		}, []string{"DistcacheReplicaBehind"}},
		{"three seconds behind", func(s *simulatedScrape) {
			if s.node == 1 {
				s.metrics["applied_index"] -= 3 * entriesPerSecond
				s.metrics["lag_entries"] = 3 * entriesPerSecond
			}
		}, []string{"DistcacheReplicaBehind"}},
		{"one down", func(s *simulatedScrape) { s.failed = s.node == 1 },
			[]string{"DistcacheDown", "DistcacheOneFailureFromStopping"}},
		{"two down", func(s *simulatedScrape) {
			s.failed = s.node < 2
			s.metrics["has_leader"] = 0
		}, []string{"DistcacheDown", "DistcacheMajorityDown", "DistcacheNoLeader"}},
	} {
		for _, every := range []struct{ scrape, evaluation time.Duration }{
			{15 * time.Second, 15 * time.Second}, {time.Minute, time.Minute}, {time.Minute, 15 * time.Second},
		} {
			t.Run(fmt.Sprintf("%s/%v/%v", c.name, every.scrape, every.evaluation), func(t *testing.T) {
				recordCluster(every.scrape, every.evaluation, c.change).checkAlerts(t, c.want...)
			})
		}
	}
}
