package metrics_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/distcache/distcache/internal/test/testutil"
)

// exposedSamples scrapes a server, a proxy and a frontend registry, and returns the label sets of all samples, keyed by
// metric name.
func exposedSamples(t *testing.T) map[string][]map[string]string {
	t.Helper()
	samples := map[string][]map[string]string{"up": {{}}} // Prometheus adds this metric for every target
	for line := range strings.Lines(scrape(t, serverRegistry(t)) + scrape(t, proxyRegistry(t)) +
		scrape(t, frontendRegistry(t))) {
		m := sample.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		labels := map[string]string{}
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			labels[l[1]] = l[3]
		}
		samples[m[1]] = append(samples[m[1]], labels)
	}
	return samples
}

var (
	sample   = regexp.MustCompile(`^([a-z_]+)(?:\{(.*)\})? `)
	label    = regexp.MustCompile(`([a-z]+)\s*(=~|!~|!=|=)\s*"([^"]*)"`)
	selector = regexp.MustCompile(`\b((?:distcache|go|process)_[a-z_]+|up)(?:\{([^}]*)\})?`)
	by       = regexp.MustCompile(`\b(?:by|on|group_right|group_left) \(([^)]*)\)`)
)

// scraperLabels lists the labels that Prometheus itself provides. A query may use them although the daemons do not
// define them.
var scraperLabels = []string{"job", "instance", "le"}

// checkExpr checks that every metric and label in the PromQL expression expr occurs in samples, and reports each that
// does not. The string named where identifies the expression in the messages.
func checkExpr(report func(format string, args ...any), where, expr string, samples map[string][]map[string]string) {
	known := slices.Clone(scraperLabels)
	found := false
	for _, m := range selector.FindAllStringSubmatch(expr, -1) {
		found = true
		have := samples[m[1]]
		if len(have) == 0 {
			report("%s: there is no metric %s", where, m[1])
			continue
		}
		for name := range have[0] {
			known = append(known, name)
		}
		for _, l := range label.FindAllStringSubmatch(m[2], -1) {
			has := func(labels map[string]string) bool { return matches(labels, l) }
			if !slices.Contains(scraperLabels, l[1]) && !slices.ContainsFunc(have, has) {
				report("%s: no %s has %s", where, m[1], l[0])
			}
		}
	}
	if !found {
		report("%s: %q uses no known metric", where, expr)
	}
	for _, m := range by.FindAllStringSubmatch(expr, -1) {
		for name := range strings.SplitSeq(m[1], ",") {
			if name = strings.TrimSpace(name); name != "" && !slices.Contains(known, name) {
				report("%s: no metric in the expression has the label %s", where, name)
			}
		}
	}
}

// matches reports whether labels satisfies matcher, a parsed PromQL label matcher.
func matches(labels map[string]string, matcher []string) bool {
	value, ok := labels[matcher[1]]
	if !ok {
		return false
	}
	if strings.HasSuffix(matcher[2], "~") {
		return regexp.MustCompile("^(?:" + matcher[3] + ")$").MatchString(value)
	}
	return value == matcher[3]
}

func TestAlertsNameMetricsThatExist(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b, err := os.ReadFile(testutil.SourcePath("docs/alerts.yml"))
		testutil.OK(t, err)
		var file struct {
			Groups []struct {
				Name  string
				Rules []struct {
					Alert       string
					Expr        string
					For         string
					Labels      map[string]string
					Annotations map[string]string
				}
			}
		}
		d := yaml.NewDecoder(strings.NewReader(string(b)))
		d.KnownFields(true)
		testutil.OK(t, d.Decode(&file))
		samples := exposedSamples(t)
		rules := 0
		for _, g := range file.Groups {
			for _, r := range g.Rules {
				rules++
				checkExpr(t.Errorf, r.Alert, r.Expr, samples)
				if r.Alert == "" || r.Labels["severity"] == "" ||
					r.Annotations["summary"] == "" || r.Annotations["description"] == "" {
					t.Errorf("alert %q lacks a severity, a summary or a description", r.Alert)
				}
			}
		}
		if rules == 0 {
			t.Error("there are no rules")
		}
	})
}

func TestDashboardNamesMetricsThatExist(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b, err := os.ReadFile(testutil.SourcePath("docs/grafana-dashboard.json"))
		testutil.OK(t, err)
		var board struct {
			Panels []struct {
				ID      int
				Type    string
				Title   string
				GridPos struct{ X, Y, W, H int }
				Targets []struct{ Expr string }
			}
			Templating struct{ List []struct{ Name string } }
		}
		testutil.OK(t, json.Unmarshal(b, &board))
		samples := exposedSamples(t)
		ids := map[int]bool{}
		queries := 0
		for _, p := range board.Panels {
			if ids[p.ID] {
				t.Errorf("panel %q has a duplicate id", p.Title)
			}
			ids[p.ID] = true
			if p.GridPos.X+p.GridPos.W > 24 {
				t.Errorf("panel %q is wider than the grid", p.Title)
			}
			if p.Type != "row" && len(p.Targets) == 0 {
				t.Errorf("panel %q shows nothing", p.Title)
			}
			for i, target := range p.Targets {
				queries++
				checkExpr(t.Errorf, fmt.Sprintf("panel %q, query %d", p.Title, i+1), target.Expr, samples)
			}
		}
		if queries == 0 {
			t.Error("there are no queries")
		}
	})
}

// TestGuideScrapesOftenEnoughForDashboard checks that the dashboard's rates have data with the guide's Prometheus
// settings and Grafana's defaults. A rate is empty unless its window holds two samples.
func TestGuideScrapesOftenEnoughForDashboard(t *testing.T) {
	// By default, Grafana assumes a scrape every 15 s, and makes $__rate_interval long enough for four samples.
	const grafanaScrapeInterval, prometheusScrapeInterval = 15 * time.Second, time.Minute
	guide, err := os.ReadFile(testutil.SourcePath("docs/monitoring.md"))
	testutil.OK(t, err)
	var example struct {
		Jobs []struct {
			Name     string        `yaml:"job_name"`
			Interval time.Duration `yaml:"scrape_interval"`
		} `yaml:"scrape_configs"`
	}
	testutil.OK(t, yaml.Unmarshal(regexp.MustCompile(`(?m)^    scrape_configs:\n(    .*\n)+`).Find(guide), &example))
	if len(example.Jobs) == 0 {
		t.Fatal("the guide has no scrape_configs")
	}
	for _, job := range example.Jobs {
		if interval := cmp.Or(job.Interval, prometheusScrapeInterval); interval > grafanaScrapeInterval {
			t.Errorf("the job %s is scraped every %v, want at most %v", job.Name, interval, grafanaScrapeInterval)
		}
	}

	board, err := os.ReadFile(testutil.SourcePath("docs/grafana-dashboard.json"))
	testutil.OK(t, err)
	for _, call := range regexp.MustCompile(`\b(?:rate|increase)\([^[]*\[([^]]*)\]`).FindAllSubmatch(board, -1) {
		if string(call[1]) != "$__rate_interval" {
			t.Errorf("%s does not adapt to the scrape interval; use $__rate_interval", call[0])
		}
	}
}

// TestCheckFindsMistakes checks that checkExpr rejects unknown metrics, labels and label values, and accepts valid
// ones.
func TestCheckFindsMistakes(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		samples := map[string][]map[string]string{"distcache_x": {{"role": "leader"}}, "up": {{}}}
		for expr, good := range map[string]bool{
			`distcache_x{role="leader"}`:                    true,
			`sum by (role) (distcache_x{role=~"a|leader"})`: true,
			`distcache_y`:                                    false,
			`distcache_x{role="boss"}`:                       false,
			`distcache_x{rank="leader"}`:                     false,
			`sum by (rank) (distcache_x)`:                    false,
			`up{role="leader"}`:                              false,
			`up{job="distcache"}`:                            true,
			`max by (job) (distcache_x{job=~"$job"}) > 0.01`: true,
		} {
			mistakes := 0
			checkExpr(func(string, ...any) { mistakes++ }, "", expr, samples)
			if good != (mistakes == 0) {
				t.Errorf("%s: %d mistakes found", expr, mistakes)
			}
		}
	})
}
