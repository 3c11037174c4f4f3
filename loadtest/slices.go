package loadtest

import "slices"

// maxSlices is the maximum number of points in a chart over time. A screen is too narrow to show more.
const maxSlices = 400

// A slice is a time span that a chart shows as one point. It merges the benchmark samples from the time From to the
// time At. Its P50 is the weighted mean of the samples' medians. Its P99 and Max are the highest values among the
// samples.
type slice struct {
	From float64 // From is the start of the period, in seconds since the benchmark started.
	Point
}

func (s *slice) rate() float64 { return float64(s.Good) / (s.At - s.From) }

func pointsPerSlice(series []Point) int { return (len(series) + maxSlices - 1) / maxSlices }

// newSlices merges consecutive benchmark samples into at most maxSlices chart points. A chart point that would cover
// less than half the usual time is merged into the previous one.
func newSlices(series []Point) []slice {
	per := max(1, pointsPerSlice(series))
	least := float64(per) * Interval.Seconds() / 2
	var out []slice
	from := 0.0
	for points := range slices.Chunk(series, per) {
		s := slice{From: from}
		for _, p := range points {
			s.absorb(p)
		}
		from = s.At
		switch n := len(out); {
		case n > 0 && s.At-s.From < least:
			out[n-1].absorb(s.Point)
		case s.At > s.From:
			out = append(out, s)
		}
	}
	return out
}

// absorb extends s, a time span in a chart, to include p, the next sample of the time series.
func (s *slice) absorb(p Point) {
	if good := s.Good + p.Good; good > 0 {
		s.P50 = (s.P50*float64(s.Good) + p.P50*float64(p.Good)) / float64(good)
	}
	s.At = p.At
	s.Good += p.Good
	s.Errors += p.Errors
	s.P99, s.Max = max(s.P99, p.P99), max(s.Max, p.Max)
}
