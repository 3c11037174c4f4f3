package main

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
)

// A report formats the results of a benchmark run as human-readable text.
type report struct {
	options  *options
	entrants []entrant
	machine  []string
	findings
}

// blocks returns the sections of the report, in order.
func (r *report) blocks() []block {
	list := []block{r.head()}
	for _, w := range r.options.works {
		list = append(list, r.work(w))
	}
	if b := r.compared(); b.table != nil {
		list = append(list, b)
	}
	return append(list, r.synced(), r.errors())
}

func (r *report) head() block {
	o := r.options
	lines := append(slices.Clone(r.machine),
		fmt.Sprintf("rounds: %d; each work measured for %v after %v unmeasured; "+
			"sessions of %d bytes, %d of them there to be read",
			o.rounds, o.duration, o.duration/warmUp, o.size, o.sessions),
		"a figure is the median of the rounds, beside it the least and the most; "+
			"disk bytes are all that the machine wrote to that disk")
	b := block{lines: lines, title: "distcache beside others: the same work on three nodes each, one machine, in turns"}
	if o.fronts {
		b.title = "distcache's front ends beside others: the same work, one machine, in turns"
	}
	return b
}

// workload returns the report section with the results of workload w.
func (r *report) work(w work) block {
	t := [][]string{{"", "ops/s", "p50 ms", "p99 ms", "servers' CPU µs/op", "load's CPU µs/op",
		"disk bytes/op/node", "errors"}}
	for _, e := range r.entrants {
		list := r.samples.of(e.name, w)
		errors := uint64(0)
		for _, s := range list {
			errors += s.errors.total()
		}
		figure := func(f func(figures) float64, digits int) string { return number(digits, list.spread(f).median) }
		t = append(t, []string{e.name,
			wide(0, list.spread(rate)), wide(3, list.spread(p50)), wide(3, list.spread(p99)),
			figure(func(f figures) float64 { return f.servers }, 0),
			figure(func(f figures) float64 { return f.load }, 0),
			figure(func(f figures) float64 { return f.disk }, 0),
			fmt.Sprint(errors)})
	}
	return block{title: w.String() + ": " + w.about(), table: t}
}

func rate(f figures) float64 { return f.rate }
func p50(f figures) float64  { return f.p50 }
func p99(f figures) float64  { return f.p99 }

// compared returns the report section with the ratios between contestants. The section is empty if there is nothing to
// compare.
func (r *report) compared() block {
	t := [][]string{{"", "ours", "theirs", "rate", "p50", "p99"}}
	for _, w := range r.options.works {
		for _, theirs := range r.entrants {
			for _, ours := range r.entrants {
				if !slices.Contains(ours.beside, theirs.name) {
					continue
				}
				ratio := func(f func(figures) float64) string {
					return wide(3, r.samples.ratio(ours.name, theirs.name, w, f))
				}
				t = append(t, []string{w.String(), ours.name, theirs.name,
					ratio(rate), ratio(p50), ratio(p99)})
			}
		}
	}
	if len(t) == 1 {
		return block{}
	}
	return block{title: "Ours divided by theirs", table: t,
		lines: []string{"made in each round: a rate of 2 is twice theirs, a latency of 0.5 half of theirs"}}
}

// synced returns the report section with the number of fsync calls per request.
func (r *report) synced() block {
	b := block{title: "Syncs of the disk per answer"}
	if r.noSyncs != "" {
		b.lines = []string{r.noSyncs}
		return b
	}
	b.lines = []string{"by all nodes together, in brackets by the node with the most; " +
		"counted apart, the servers under strace"}
	adds := r.options.adds()
	header := []string{""}
	for _, w := range adds {
		header = append(header, w.String())
	}
	b.table = [][]string{header}
	for _, e := range r.entrants {
		row := []string{e.name}
		for _, w := range adds {
			row = append(row, r.syncCell(e.name, w))
		}
		b.table = append(b.table, row)
	}
	return b
}

func (r *report) syncCell(kind string, w work) string {
	for _, s := range r.syncs.of(kind, w) {
		return fmt.Sprintf("%s (%s)", number(3, s.syncs), number(3, s.busiest))
	}
	return "-"
}

// errors returns the report section that lists all errors.
func (r *report) errors() block {
	b := block{title: "Errors", lines: slices.Clone(r.trouble)}
	note := func(kind string, w work, when string, t tally) {
		for _, what := range slices.Sorted(maps.Keys(t)) {
			b.lines = append(b.lines, fmt.Sprintf("%s, %s, %s: %d times: %s", kind, w, when, t[what], what))
		}
	}
	for _, s := range r.samples {
		note(s.kind, s.work, fmt.Sprintf("round %d", s.round+1), s.errors)
	}
	for _, s := range r.syncs {
		note(s.kind, s.work, "syncs", s.errors)
	}
	if b.lines == nil {
		b.lines = []string{"none: every answer was right"}
	}
	return b
}

// formatSpread formats s as "median (minimum–maximum)".
func wide(digits int, s spread) string {
	if math.IsNaN(s.median) {
		return "-"
	}
	return fmt.Sprintf("%s (%s–%s)", number(digits, s.median), number(digits, s.least), number(digits, s.most))
}

// formatNumber formats n with at least the given number of significant digits, using as few decimals as possible. If
// digits is 0, it rounds n to an integer.
func number(digits int, n float64) string {
	if math.IsNaN(n) {
		return "-"
	}
	after := 0
	if digits > 0 && n != 0 {
		after = max(0, digits-1-int(math.Floor(math.Log10(math.Abs(n)))))
	}
	return strconv.FormatFloat(n, 'f', after, 64)
}
