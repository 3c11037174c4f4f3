package loadtest

import (
	"fmt"
	"math"
	"strings"
)

// A chart is one graph of the HTML report. It is drawn in an SVG square with sides of chartSize, which the page
// stretches to fit. Ticks and labels are placed outside the SVG by percentage, so that their text is not stretched.
type chart struct {
	Name  string // Name is the chart's CSS class.
	Title string
	Note  string
	X, Y  []tick
	Lines []shape
	Bands []band
	Empty string // Empty, if set, is the text to show instead of the graph.

	OverTime bool // OverTime is set if the x axis shows the time since the benchmark started.
}

const chartSize = 1000

// A tick is a labeled mark on a chart axis. At is its position in percent, from the left or from the bottom.
type tick struct {
	At    float64
	Label string
}

// A shape is an SVG path in a chart.
type shape struct {
	Class, Path string
	Legend      string // Legend is the label in the legend, or empty for none.
}

// A band highlights a range of a chart's x axis. At and Width are percentages of the axis.
type band struct {
	At, Width float64
	Label     string
	Side      string // Side is where the label is drawn: "left", "inside", or "" for the right side.
}

// A scale maps values from low to high onto the range 0 to 1, either linearly or logarithmically.
type scale struct {
	low, high float64
	log       bool
}

func (s scale) at(v float64) float64 {
	if s.log {
		return (math.Log(max(v, s.low)) - math.Log(s.low)) / (math.Log(s.high) - math.Log(s.low))
	}
	return (v - s.low) / (s.high - s.low)
}

// linear returns a linear chart axis and its tick marks. The axis runs from 0 to the first argument, rounded up to a
// tick. The callback formats the label of each tick.
func linear(most float64, label func(float64) string) (scale, []tick) {
	step := roundUp(most / 4)
	if step <= 0 {
		step = 1
	}
	s := scale{high: max(step, math.Ceil(most/step-1e-9)*step)}
	var ticks []tick
	for i := 0; float64(i)*step <= s.high*1.001; i++ {
		v := float64(i) * step
		ticks = append(ticks, tick{100 * s.at(v), label(v)})
	}
	return s, ticks
}

// roundUp returns the smallest number that is at least v and is 1, 2 or 5 times a power of ten.
func roundUp(v float64) float64 {
	if v <= 0 {
		return 0
	}
	ten := math.Pow(10, math.Floor(math.Log10(v)))
	for _, m := range []float64{1, 2, 5} {
		if m*ten >= v*(1-1e-9) {
			return m * ten
		}
	}
	return 10 * ten
}

// roundDown returns the largest number that is at most v and is 1, 2 or 5 times a power of ten.
func roundDown(v float64) float64 { return 1 / roundUp(1/v) }

// logarithmic returns a logarithmic chart axis and its tick marks. The arguments are the lowest and highest latency to
// show, in microseconds.
func logarithmic(least, most float64) (scale, []tick) {
	s := scale{low: roundDown(least), high: roundUp(most), log: true}
	if s.high <= s.low {
		s.high = 10 * s.low
	}
	all := math.Log10(s.high/s.low) <= 2.5
	var ticks []tick
	for v := s.low; v <= s.high*1.001; v = roundUp(v * 1.5) {
		if lead := v / math.Pow(10, math.Floor(math.Log10(v*1.001))); all || lead < 1.5 {
			ticks = append(ticks, tick{100 * s.at(v), formatMicros(v)})
		}
	}
	return s, ticks
}

// timeAxis returns a linear scale and its ticks, for times from 0 to length seconds.
func timeAxis(length float64) (scale, []tick) {
	s := scale{high: max(length, 1e-3)}
	step := roundUp(s.high / 8)
	var ticks []tick
	for i := 0; float64(i)*step <= s.high; i++ {
		v := float64(i) * step
		ticks = append(ticks, tick{100 * s.at(v), fmt.Sprintf("%.4g s", v)})
	}
	return s, ticks
}

// A pen builds an SVG path from data points, using the scales x and y.
type pen struct {
	strings.Builder
	x, y scale
	down bool
}

func (p *pen) point(x, y float64) (string, string) {
	return coordinate(p.x.at(x)), coordinate(1 - p.y.at(y))
}

func coordinate(v float64) string {
	return strings.TrimSuffix(fmt.Sprintf("%.1f", chartSize*min(max(v, 0), 1)), ".0")
}

// line draws a line from the previous point to (x, y). For the first point, and after lift, it only moves the pen.
func (p *pen) line(x, y float64) {
	cx, cy := p.point(x, y)
	verb := "L"
	if !p.down {
		verb, p.down = "M", true
	}
	p.WriteString(verb + cx + " " + cy)
}

// bar draws a bar of height y. from and to are the x values of its left and right edges.
func (p *pen) bar(from, to, y float64) {
	x1, cy := p.point(from, y)
	x2, _ := p.point(to, y)
	fmt.Fprintf(p, "M%s %dV%sH%sV%dZ", x1, chartSize, cy, x2, chartSize)
}

func (p *pen) lift() { p.down = false }
