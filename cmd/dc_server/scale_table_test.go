package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"
)

// A series holds repeated measurements of one quantity.
type series []float64

// median returns the median of s, or NaN if s is empty.
func (s series) median() float64 {
	if len(s) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(s))
	return (sorted[(len(s)-1)/2] + sorted[len(s)/2]) / 2
}

// String formats the series as "median (min-max)".
func (s series) String() string {
	switch len(s) {
	case 0:
		return "-"
	case 1:
		return formatNumber(s[0])
	}
	return fmt.Sprintf("%s (%s-%s)", formatNumber(s.median()), formatNumber(slices.Min(s)), formatNumber(slices.Max(s)))
}

// divide returns the element-wise ratios s[i]/t[i], skipping elements for which t[i] is missing or zero.
func (s series) divide(t series) (ratios series) {
	for i := range min(len(s), len(t)) {
		if t[i] != 0 {
			ratios = append(ratios, s[i]/t[i])
		}
	}
	return ratios
}

// formatNumber formats x with three significant digits, or as a whole number if x rounds to 1000 or more.
func formatNumber(x float64) string {
	if math.Abs(x) >= 999.5 {
		return fmt.Sprintf("%.0f", x)
	}
	return fmt.Sprintf("%.3g", x)
}

// A table holds benchmark results that compare two cases side by side.
type table struct {
	title    string
	one, two string // These fields are the column headings of the two benchmark cases that the table compares.
	rows     []row
}

// A row is one line of a benchmark table. It holds the measurements of one metric in the two cases that the table
// compares. Either case may have no measurements.
type row struct {
	metric   string
	one, two series
	target   string // target is the performance target as printed, with ", missed" appended if it was not met.
}

func (t *table) add(figure string, one, two series) *row {
	t.rows = append(t.rows, row{metric: figure, one: one, two: two})
	return &t.rows[len(t.rows)-1]
}

func (r *row) ratio() series { return r.two.divide(r.one) }

// atLeast and atMost set a performance target for the row: the median of s must be at least, or at most, the limit.
// They also record whether the target is met.
func (r *row) atLeast(limit float64, s series) { r.judge(">=", limit, s.median() >= limit) }
func (r *row) atMost(limit float64, s series)  { r.judge("<=", limit, s.median() <= limit) }

func (r *row) judge(how string, limit float64, met bool) {
	r.target = fmt.Sprintf("%s %s", how, formatNumber(limit))
	if !met {
		r.target += ", missed"
	}
}

func (t *table) String() string {
	if len(t.rows) == 0 {
		return ""
	}
	var out strings.Builder
	w := tabwriter.NewWriter(&out, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "%s\t%s\t%s\tratio\taim\n", t.title, t.one, t.two)
	for _, r := range t.rows {
		fmt.Fprintf(w, "%s\t%v\t%v\t%v\t%s\n", r.metric, r.one, r.two, r.ratio(), r.target)
	}
	w.Flush()
	return out.String()
}

func TestScaleTable(t *testing.T) {
	tab := table{title: "work", one: "few", two: "many"}
	r := tab.add("rate", series{30000, 10000, 20000}, series{27000, 8000, 10000})
	r.atLeast(0.85, r.ratio())
	r = tab.add("time", nil, series{2.5})
	r.atMost(3, r.two)
	tab.add("nothing", series{0}, series{0}).atMost(3, nil)
	want := strings.Join([]string{
		"work      few                   many                 ratio           aim",
		"rate      20000 (10000-30000)   10000 (8000-27000)   0.8 (0.5-0.9)   >= 0.85, missed",
		"time      -                     2.5                  -               <= 3",
		"nothing   0                     0                    -               <= 3, missed",
		"",
	}, "\n")
	if got := tab.String(); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if m := (series{4, 1, 3, 2}).median(); m != 2.5 {
		t.Errorf("median %v", m)
	}
}
