package main

import (
	"fmt"
	"slices"
)

// steadyBlocks returns the sections of the report on steady runs, in order.
func (r *report) steadyBlocks() []block {
	w := r.options.workloads[0]
	head := block{title: "A steady run of " + w.String() + ": " + w.about(), lines: append(slices.Clone(r.machine),
		fmt.Sprintf("one run of %v each; sessions of %d bytes, %d preloaded",
			r.options.duration, r.options.size, r.options.sessions))}
	head.lines = append(head.lines, r.delayLines()...)
	speed := block{title: "Rate and latency",
		lines: []string{fmt.Sprintf("values are the median (minimum–maximum) of the periods of %v", window)},
		table: [][]string{{"", "ops/s", "p99 ms", "slowest ÷ median", "slowest ends at", "last ÷ first fifth"}}}
	files := block{title: "Files of the largest node",
		lines: []string{"values are the peak in MiB, and in parentheses the peak divided by the live data"},
		table: [][]string{{"", "live data", "state file", "Raft log", "all files", "all files at the end"}}}
	costs := block{title: "CPU µs per operation, by process", table: [][]string{append([]string{""}, costTitles...)}}
	for _, run := range r.steady {
		costs.table = append(costs.table, []string{run.entrant.name, formatNumber(3, run.cost.leader),
			formatNumber(3, run.cost.follower), formatNumber(3, run.cost.proxies), formatNumber(3, run.cost.withheld)})
		for i, p := range run.points {
			speed.lines = append(speed.lines, withheldMark(p.withheld, "%s, the period that ends at %.0f s",
				run.entrant.name, float64(i+1)*window.Seconds())...)
		}
		speed.table = append(speed.table, run.speedRow())
		files.table = append(files.table, run.filesRow())
	}
	return []block{head, speed, costs, files, r.errors()}
}

func (run *steadyRun) rates() []float64 { return run.values(func(p point) float64 { return p.rate }) }
func (run *steadyRun) p99s() []float64  { return run.values(func(p point) float64 { return p.p99 }) }

// values returns one figure of each point.
func (run *steadyRun) values(figure func(point) float64) (list []float64) {
	for _, p := range run.points {
		list = append(list, figure(p))
	}
	return list
}

func (run *steadyRun) speedRow() []string {
	rates := newSpread(run.rates())
	slowest := slices.Index(run.rates(), rates.minimum)
	fifth := (len(run.points) + 4) / 5
	first, last := newSpread(run.rates()[:fifth]), newSpread(run.rates()[len(run.points)-fifth:])
	return []string{run.entrant.name, formatSpread(0, rates), formatSpread(3, newSpread(run.p99s())),
		formatNumber(2, rates.minimum/rates.median), fmt.Sprintf("%.0f s", float64(slowest+1)*window.Seconds()),
		formatNumber(2, last.median/first.median)}
}

func (run *steadyRun) filesRow() []string {
	var peak, last fileSizes
	for _, p := range run.points {
		last = p.files
		peak = fileSizes{max(peak.state, last.state), max(peak.log, last.log), max(peak.total, last.total)}
	}
	row := []string{run.entrant.name, formatMiB(run.live)}
	for _, size := range []int64{peak.state, peak.log, peak.total, last.total} {
		cell := "-"
		if size > 0 {
			cell = fmt.Sprintf("%s (%s)", formatMiB(size), formatNumber(2, float64(size)/float64(run.live)))
		}
		row = append(row, cell)
	}
	return row
}
