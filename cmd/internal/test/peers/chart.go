package main

import (
	"fmt"
	"html"
	"math"
	"slices"
	"strings"
)

// The chart of steady runs has a legend, and below it two panels with the same time axis. Lengths are in pixels.
const (
	chartWidth  = 720
	plotLeft    = 56 // the space for the labels of the vertical axes
	plotRight   = chartWidth - 24
	panelHeight = 130
	panelGap    = 44 // the space above a panel, for its title
	legendRow   = 20
	legendWidth = 220 // the width of one entry of the legend
)

// The chart has no background. Its colors are mid-tones, which are readable on both white and black.
const textColor = "#777f88"

var lineColors = []string{"#2f81f7", "#d9730d", "#2da44e", "#b062e0", "#e5484d", "#12a5a5"}

// An axis maps values to positions from 0 to 1, and has a label at each of its ticks.
type axis struct {
	ticks    []float64
	position func(value float64) float64
}

// linearAxis returns an axis from 0 to at least highest, with up to five steps of 1, 2 or 5 times a power of ten.
func linearAxis(highest float64) axis {
	step := 1.0
	for i := 0; 5*step < highest; i++ {
		step *= []float64{2, 2.5, 2}[i%3]
	}
	ticks := []float64{0, step}
	for ticks[len(ticks)-1] < highest {
		ticks = append(ticks, float64(len(ticks))*step)
	}
	return axis{ticks, func(v float64) float64 { return v / ticks[len(ticks)-1] }}
}

// logAxis returns a logarithmic axis that covers lowest to highest, with ticks at 1 and 3 times the powers of ten.
func logAxis(lowest, highest float64) axis {
	var ticks []float64
	for i := 0; len(ticks) < 2 || ticks[len(ticks)-1] < highest; i++ {
		tick := float64(1+i%2*2) * math.Pow10(i/2) / 1000
		if tick <= lowest {
			ticks = nil
		}
		ticks = append(ticks, tick)
	}
	low, high := ticks[0], ticks[len(ticks)-1]
	return axis{ticks, func(v float64) float64 { return math.Log(v/low) / math.Log(high/low) }}
}

// timeAxis returns an axis from 0 to the given number of seconds, with up to ten steps.
func timeAxis(seconds float64) axis {
	step := window.Seconds()
	for _, longer := range []float64{10, 30, 60, 300, 600, 1800} {
		if 10*step < seconds {
			step = longer
		}
	}
	step *= math.Ceil(seconds / step / 10)
	a := axis{position: func(v float64) float64 { return v / seconds }}
	for tick := 0.0; tick <= seconds; tick += step {
		a.ticks = append(a.ticks, tick)
	}
	return a
}

// A chart is an SVG image under construction.
type chart struct {
	strings.Builder
	time   axis
	bottom float64 // the lower edge of the part that has been drawn
}

// drawChart returns an SVG image of the rate and the p99 latency of the runs over time. Each run needs a point.
func drawChart(runs []*steadyRun) string {
	var rates, p99s [][]float64
	longest := 0
	for _, run := range runs {
		rates, p99s = append(rates, run.rates()), append(p99s, run.p99s())
		longest = max(longest, len(run.points))
	}
	c := &chart{time: timeAxis(float64(longest) * window.Seconds())}
	c.legend(labels(runs))
	c.panel("Operations per second", linearAxis(newSpread(slices.Concat(rates...)).maximum), rates)
	latency := newSpread(slices.Concat(p99s...))
	c.panel("p99 latency in ms (logarithmic)", logAxis(latency.minimum, latency.maximum), p99s)
	for _, tick := range c.time.ticks {
		c.text(c.x(tick), c.bottom+18, "middle", fmt.Sprintf("%.0f s", tick))
	}
	return fmt.Sprintf(`<svg xmlns="http://www.w3.org/2000/svg" width="%[1]d" height="%[2]g" `+
		`viewBox="0 0 %[1]d %[2]g" font-family="sans-serif" font-size="13" fill="%s">`+
		"\n<title>Rate and p99 latency for every %v</title>\n%s</svg>\n",
		chartWidth, c.bottom+26, textColor, window, c.String())
}

// labels returns the name of each run in the legend: its product and version. If two runs have the same product and
// version, the contestant's name is added.
func labels(runs []*steadyRun) []string {
	var products []string
	for _, run := range runs {
		products = append(products, run.entrant.product())
	}
	list := slices.Clone(products)
	for i, product := range products {
		if slices.Index(products, product) < i {
			list[i] += ", " + runs[i].entrant.name
		}
	}
	return list
}

func (c *chart) x(seconds float64) float64 {
	return plotLeft + (plotRight-plotLeft)*c.time.position(seconds)
}

func (c *chart) text(x, y float64, anchor, text string) {
	fmt.Fprintf(c, `<text x="%.0f" y="%.0f" text-anchor="%s">%s</text>`+"\n", x, y, anchor, html.EscapeString(text))
}

// line draws an SVG path in the color of the run with index i.
func (c *chart) line(i int, path string) {
	fmt.Fprintf(c, `<path d="%s" fill="none" stroke="%s" stroke-width="1.6" stroke-linejoin="round" `+
		`stroke-linecap="round"/>`+"\n", path, lineColors[i%len(lineColors)])
}

func (c *chart) legend(labels []string) {
	const perRow = (chartWidth - plotLeft) / legendWidth
	for i, label := range labels {
		x := float64(plotLeft + i%perRow*legendWidth)
		c.bottom = float64(i/perRow+1) * legendRow
		c.line(i, fmt.Sprintf("M%g %gh18", x, c.bottom-4))
		c.text(x+24, c.bottom, "start", label)
	}
}

// panel draws a titled plot with the vertical axis a, and a line for each series. A value is drawn at the end of its
// window, and an unknown value leaves a gap.
func (c *chart) panel(title string, a axis, series [][]float64) {
	c.text(plotLeft, c.bottom+panelGap-12, "start", title)
	c.bottom += panelGap + panelHeight
	y := func(v float64) float64 { return c.bottom - panelHeight*a.position(v) }
	grid := ""
	for _, tick := range a.ticks {
		grid += fmt.Sprintf("M%d %.1fH%d", plotLeft, y(tick), plotRight)
		c.text(plotLeft-6, y(tick)+4, "end", formatNumber(1, tick))
	}
	for _, tick := range c.time.ticks {
		grid += fmt.Sprintf("M%.1f %gv4", c.x(tick), c.bottom)
	}
	fmt.Fprintf(c, `<path d="%s" stroke="%s" stroke-opacity="0.35"/>`+"\n", grid, textColor)
	for i, values := range slices.Backward(series) { // the first run is drawn on top
		var path strings.Builder
		for j, v := range values {
			switch at := fmt.Sprintf("%.1f %.1f", c.x(float64(j+1)*window.Seconds()), y(v)); {
			case math.IsNaN(v):
			case j == 0 || math.IsNaN(values[j-1]):
				path.WriteString("M" + at + "h0") // h0 makes a single point visible
			default:
				path.WriteString("L" + at)
			}
		}
		c.line(i, path.String())
	}
}
