package loadtest

import (
	"fmt"
	"math"
	"strings"
)

// minGapShown is the shortest period without a successful response, in seconds, that the charts highlight.
const minGapShown = 2 * float64(Interval) / 1e9

// rateChart returns the chart of throughput over time. It highlights the longest period without a successful response.
func rateChart(r *Result, slices []slice) chart {
	c := chart{Name: "rate", Title: "Responses per second"}
	var most float64
	for _, s := range slices {
		most = max(most, s.rate())
	}
	x := c.overTime(r, true)
	var y scale
	y, c.Y = linear(most, compactNumber)
	area, line := pen{x: x, y: y}, pen{x: x, y: y}
	for _, s := range slices {
		area.bar(s.From, s.At, s.rate())
		line.line(s.From, s.rate())
		line.line(s.At, s.rate())
	}
	c.Lines = []shape{{Class: "area", Path: area.String()}, {Class: "line rate", Path: line.String()}}
	if n := pointsPerSlice(r.Series); n > 0 {
		c.Note = "in steps of " + formatMicros(micros(int64(n)*int64(Interval)))
	}
	return c
}

// overTime gives the chart a time axis and returns the axis's scale. It also highlights the longest period without a
// successful response. The boolean argument adds a label with that period's length.
func (c *chart) overTime(r *Result, named bool) (x scale) {
	c.OverTime = true
	x, c.X = timeAxis(r.Seconds)
	c.Bands = gapBands(r, x)
	for i := range c.Bands {
		if !named {
			c.Bands[i].Label = ""
		}
	}
	return x
}

func gapBands(r *Result, x scale) []band {
	if r.LongestGap < minGapShown {
		return nil
	}
	b := band{At: 100 * x.at(r.LongestGapFrom), Width: 100 * r.LongestGap / x.high,
		Label: formatMicros(r.LongestGap*1e6) + " without a successful response"}
	switch after := 100 - b.At - b.Width; {
	case b.Width > 50:
		b.Side = "inside"
	case b.At > after:
		b.Side = "left"
	}
	return []band{b}
}

// errorChart returns the chart of errors over time.
func errorChart(r *Result, slices []slice) chart {
	c := chart{Name: "errors", Title: "Errors"}
	var most uint64
	for _, s := range slices {
		most = max(most, s.Errors)
	}
	if most == 0 {
		c.Empty = "No errors."
		return c
	}
	x := c.overTime(r, false)
	y, ticks := linear(float64(most), compactNumber)
	c.Y = []tick{ticks[0], ticks[len(ticks)-1]}
	p := pen{x: x, y: y}
	for _, s := range slices {
		if s.Errors > 0 {
			p.bar(s.From, s.At, float64(s.Errors))
		}
	}
	c.Lines = []shape{{Class: "bars bad", Path: p.String()}}
	c.Note = "in each step"
	return c
}

// latencyChart returns the chart of latency over time. Its lines have breaks where there were no successful responses.
func latencyChart(r *Result, slices []slice) chart {
	c := chart{Name: "latency", Title: "Latency over time", Note: "logarithmic"}
	least, most := math.Inf(1), 0.0
	for _, s := range slices {
		if s.Good > 0 {
			least, most = min(least, s.P50), max(most, s.Max)
		}
	}
	if most == 0 {
		c.Empty = "No responses."
		return c
	}
	x := c.overTime(r, false)
	var y scale
	y, c.Y = logarithmic(least, most)
	for _, what := range []struct {
		class, legend string
		of            func(slice) float64
	}{
		{"line max", "max", func(s slice) float64 { return s.Max }},
		{"line p99", "p99", func(s slice) float64 { return s.P99 }},
		{"line p50", "p50", func(s slice) float64 { return s.P50 }},
	} {
		p := pen{x: x, y: y}
		for _, s := range slices {
			if s.Good == 0 {
				p.lift()
				continue
			}
			p.line(s.From, what.of(s))
			p.line(s.At, what.of(s))
		}
		c.Lines = append(c.Lines, shape{Class: what.class, Path: p.String(), Legend: what.legend})
	}
	if pointsPerSlice(r.Series) > 1 {
		c.Note += "; each step shows the highest p99 and maximum, and the mean p50, of the intervals that it covers"
	}
	return c
}

// binsPerDecade is the number of bars per power of ten in the latency distribution chart, for example between 10 and
// 100 µs.
const binsPerDecade = 20

// distributionChart returns a histogram of the latencies of all successful responses.
func distributionChart(r *Result) chart {
	c := chart{Name: "spread", Title: "Latency distribution", Note: "share of all responses"}
	h := r.Total.Histogram
	if h == nil || h.TotalCount() == 0 {
		c.Empty = "No responses."
		return c
	}
	var x, y scale
	x, c.X = logarithmic(micros(h.Min()), micros(h.Max()))
	n := int(math.Ceil(math.Log10(x.high/x.low)*binsPerDecade - 1e-9))
	bins := make([]float64, n)
	at := func(us float64) float64 { return min(max(x.at(us), 0), 1) * float64(n) }
	for _, d := range h.Distribution() {
		if d.Count == 0 {
			continue
		}
		// A bucket of the latency histogram may overlap several bars of the chart. Divide its count among them in
		// proportion to the overlap.
		from, to := at(micros(d.From)), at(micros(d.To+1))
		for i := int(from); i < n && float64(i) < to; i++ {
			part := min(to, float64(i+1)) - max(from, float64(i))
			bins[i] += float64(d.Count) * part / (to - from)
		}
	}
	var most float64
	for i := range bins {
		bins[i] *= 100 / float64(h.TotalCount())
		most = max(most, bins[i])
	}
	y, c.Y = linear(most, func(v float64) string { return fmt.Sprintf("%.3g %%", v) })
	bars := pen{x: scale{high: float64(n)}, y: y}
	for i, v := range bins {
		if v > 0 {
			// Give small bars a minimum height, so that they stay visible.
			bars.bar(float64(i), float64(i+1), max(v, y.high/150))
		}
	}
	c.Lines = []shape{{Class: "bars", Path: bars.String()}}
	l := r.Total.Latency
	for _, mark := range []struct {
		label string
		us    float64
	}{{"p50", l.P50}, {"p99", l.P99}, {"p99.9", l.P999}} {
		b := band{At: 100 * x.at(mark.us), Label: mark.label}
		if b.At > 80 {
			b.Side = "left"
		}
		c.Bands = append(c.Bands, b)
	}
	return c
}

// tailChart returns the chart of latency by percentile. On its x axis, p90, p99, p99.9 and so on are evenly spaced.
func tailChart(r *Result) chart {
	c := chart{Name: "tail", Title: "Latency by percentile", Note: "logarithmic"}
	h := r.Total.Histogram
	if h == nil || h.TotalCount() == 0 {
		c.Empty = "No responses."
		return c
	}
	nines := min(max(math.Log10(float64(h.TotalCount())), 1), 6)
	x := scale{high: nines}
	for i := 0; float64(i) <= nines; i++ {
		c.X = append(c.X, tick{100 * x.at(float64(i)), percentile(i)})
	}
	var y scale
	y, c.Y = logarithmic(micros(h.Min()), micros(h.Max()))
	for _, o := range r.rows() {
		if o.Good == 0 {
			continue
		}
		p := pen{x: x, y: y}
		for i := range 101 {
			at := nines * float64(i) / 100
			if at > math.Log10(float64(o.Good))+0.01 {
				break
			}
			p.line(at, micros(o.Histogram.ValueAtQuantile(100*(1-math.Pow(10, -at)))))
		}
		c.Lines = append(c.Lines, shape{Class: "line " + strings.ToLower(o.Op), Path: p.String(), Legend: o.Op})
	}
	return c
}

// percentile returns the label of the percentile with the given number of nines, such as "p99.9" for 3.
func percentile(nines int) string {
	switch nines {
	case 0:
		return "0"
	case 1:
		return "p90"
	case 2:
		return "p99"
	}
	return "p99." + strings.Repeat("9", nines-2)
}

// compactNumber formats v with at most four significant digits, and the suffix k or M for large values.
func compactNumber(v float64) string {
	switch {
	case v >= 1e6:
		return fmt.Sprintf("%.4gM", v/1e6)
	case v >= 1e3:
		return fmt.Sprintf("%.4gk", v/1e3)
	}
	return fmt.Sprintf("%.4g", v)
}

// A hover holds the tooltips that the HTML report shows when the pointer is over a time chart.
type hover struct {
	Seconds float64    `json:"seconds"`
	To      []float64  `json:"to"`
	Text    [][]string `json:"text"` // Text holds the tooltip lines for each time slice.
}

func newHover(r *Result, slices []slice) hover {
	h := hover{Seconds: r.Seconds}
	for _, s := range slices {
		text := []string{fmt.Sprintf("%.1f s", s.At), groupDigits(uint64(s.rate()+0.5)) + " per second"}
		if s.Good > 0 {
			text = append(text, "p50 "+formatMicros(s.P50), "p99 "+formatMicros(s.P99), "max "+formatMicros(s.Max))
		}
		if s.Errors > 0 {
			text = append(text, groupDigits(s.Errors)+" errors")
		}
		h.To = append(h.To, s.At)
		h.Text = append(h.Text, text)
	}
	return h
}
