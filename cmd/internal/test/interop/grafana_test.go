package interop

import (
	"encoding/json"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// This file stands in for Grafana: it sends the queries of docs/grafana-dashboard.json to a real Prometheus.

// rateWindow is the dashboard's time range and its $__rate_interval. It is longer than a test, so a rate times
// rateWindow is the number of events in the test, however fast the machine is.
const rateWindow = time.Hour

// A dashboard is the Grafana dashboard, with "All" chosen in each variable.
type dashboard struct {
	Panels     []panel
	Templating struct{ List []variable }

	t          *testing.T
	prometheus string // the HOST:PORT address of Prometheus
	started    time.Time
}

type panel struct {
	Title, Type string
	Targets     []struct {
		Expr, LegendFormat string
		Instant            bool
	}
}

type variable struct {
	Name, Type, AllValue string
	Query                json.RawMessage
}

// A scrapeTarget is the admin address of a process, with its labels.
type scrapeTarget struct{ job, instance, address string }

// openDashboard starts a Prometheus that scrapes targets and, as is usual, itself. It returns after the first scrapes.
func openDashboard(t *testing.T, targets []scrapeTarget) *dashboard {
	free, err := procs.FreeAddresses(1)
	testutil.OK(t, err)
	d := &dashboard{t: t, prometheus: free[0], started: time.Now()}
	text, err := os.ReadFile(testutil.SourcePath("docs/grafana-dashboard.json"))
	testutil.OK(t, err)
	testutil.OK(t, json.Unmarshal(text, d))

	config := "global: {scrape_interval: 1s}\nscrape_configs:\n- job_name: all\n  static_configs:\n"
	for _, s := range append(targets, scrapeTarget{"prometheus", "prometheus", d.prometheus}) {
		config += fmt.Sprintf("  - {targets: [%q], labels: {job: %s, instance: %s}}\n", s.address, s.job, s.instance)
	}
	dir := t.TempDir()
	configFile := filepath.Join(dir, "prometheus.yml")
	testutil.OK(t, os.WriteFile(configFile, []byte(config), 0o600))
	p := &procs.Process{Name: "prometheus", Command: []string{"prometheus", "--config.file", configFile,
		"--storage.tsdb.path", filepath.Join(dir, "data"), "--web.listen-address", d.prometheus}}
	p.KillOnCleanup(t)
	testutil.OK(t, p.Start())
	for _, s := range targets {
		d.waitForScrapes(s.instance)
	}
	return d
}

// waitForScrapes waits until Prometheus has scraped each of the instances again.
func (d *dashboard) waitForScrapes(instances ...string) {
	d.t.Helper()
	now := time.Now().UnixMilli()
	for _, instance := range instances {
		expr := fmt.Sprintf(`timestamp(up{instance=%q}) > %d / 1000 and up == 1`, instance, now)
		testutil.Until(d.t, func() error {
			scraped, err := d.query(expr, true)
			if err == nil && len(scraped) == 0 {
				return fmt.Errorf("%s has not been scraped", instance)
			}
			return err
		})
	}
}

// get calls the HTTP API of Prometheus, and decodes the data of the response.
func (d *dashboard) get(path string, params url.Values, data any) error {
	api := http.Client{Timeout: testutil.Timeout}
	response, err := api.Get("http://" + d.prometheus + "/api/v1/" + path + "?" + params.Encode())
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body := struct {
		Error string
		Data  any
	}{Data: data}
	if err := json.NewDecoder(response.Body).Decode(&body); err != nil {
		return err
	}
	if body.Error != "" {
		return fmt.Errorf("%v: %s", params, body.Error)
	}
	return nil
}

// A series is part of the result of a query. Each point is a time and a number in a string.
type series struct {
	Metric map[string]string
	Value  [2]any   // the point of an instant query
	Values [][2]any // the points of a range query
}

// query evaluates expr now if instant is set, and otherwise for each second since the start of Prometheus.
func (d *dashboard) query(expr string, instant bool) ([]series, error) {
	path, params := "query", url.Values{"query": {expr}}
	if !instant {
		path = "query_range"
		params.Set("start", d.started.Format(time.RFC3339Nano))
		params.Set("end", time.Now().Format(time.RFC3339Nano))
		params.Set("step", "1")
	}
	var data struct{ Result []series }
	err := d.get(path, params, &data)
	return data.Result, err
}

// last returns the newest value of s.
func (s series) last() (float64, error) {
	point := s.Value
	if len(s.Values) > 0 {
		point = s.Values[len(s.Values)-1]
	}
	return strconv.ParseFloat(fmt.Sprint(point[1]), 64)
}

var (
	labelValuesQuery = regexp.MustCompile(`^label_values\((.*), (\w+)\)$`)
	legendLabel      = regexp.MustCompile(`{{\w+}}`)
)

// variables returns a replacer of the dashboard's variables. "All" stands for a variable's custom value if it has one,
// and otherwise for the alternatives that its query finds.
func (d *dashboard) variables() *strings.Replacer {
	pairs := []string{"$__rate_interval", fmt.Sprintf("%.0fs", rateWindow.Seconds())}
	for _, v := range d.Templating.List {
		if v.Type != "query" {
			continue
		}
		all := v.AllValue
		if all == "" {
			var q struct{ Query string }
			testutil.OK(d.t, json.Unmarshal(v.Query, &q))
			m := labelValuesQuery.FindStringSubmatch(strings.NewReplacer(pairs...).Replace(q.Query))
			var values []string
			testutil.OK(d.t, d.get("label/"+m[2]+"/values", url.Values{"match[]": {m[1]}}, &values))
			all = "(" + strings.Join(values, "|") + ")"
		}
		pairs = append(pairs, "$"+v.Name, all)
	}
	return strings.NewReplacer(pairs...)
}

// lines maps the legend of each line or tile of a panel to its value.
type lines map[string]float64

// read returns the right edge of a chart, or the tiles of a stat panel. A tile shows the last value in the whole time
// range, unless its query is instant.
func (d *dashboard) read(p panel) lines {
	d.t.Helper()
	shown, variables := make(lines), d.variables()
	for _, target := range p.Targets {
		result, err := d.query(variables.Replace(target.Expr), target.Instant || p.Type != "stat")
		testutil.OK(d.t, err)
		for _, s := range result {
			legend := legendLabel.ReplaceAllStringFunc(target.LegendFormat, func(label string) string {
				return s.Metric[strings.Trim(label, "{}")]
			})
			if _, exists := shown[legend]; exists {
				d.t.Errorf("the panel %q has several lines named %q", p.Title, legend)
			}
			shown[legend], err = s.last()
			testutil.OK(d.t, err)
		}
	}
	return shown
}

// waitUntil waits until the panel with the given title passes check.
func (d *dashboard) waitUntil(title string, check func(shown lines) error) {
	d.t.Helper()
	for _, p := range d.Panels {
		if p.Title != title {
			continue
		}
		testutil.Until(d.t, func() error {
			shown := d.read(p)
			if err := check(shown); err != nil {
				return fmt.Errorf("the panel %q shows %v: %w", title, shown, err)
			}
			return nil
		})
		return
	}
	d.t.Fatalf("the dashboard has no panel %q", title)
}

// tolerance is the relative error of a value that passes. The function rate extrapolates by about one scrape interval,
// so its error shrinks while a test waits.
const tolerance = 0.1

func isClose(got, want float64) bool { return math.Abs(got-want) <= tolerance*math.Abs(want) }

// waitForValues waits until the panel has each of the wanted lines.
func (d *dashboard) waitForValues(title string, want lines) {
	d.t.Helper()
	for legend, value := range want {
		d.waitUntil(title, func(shown lines) error {
			if got, exists := shown[legend]; !exists || !isClose(got, value) {
				return fmt.Errorf("want %g for %q", value, legend)
			}
			return nil
		})
	}
}

// rateOf returns the rate that a panel shows for n events.
func rateOf(n int) float64 { return float64(n) / rateWindow.Seconds() }
