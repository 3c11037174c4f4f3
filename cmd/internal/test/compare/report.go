package main

import (
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"text/tabwriter"

	"github.com/distcache/distcache/cmd/internal/config"
)

// report prints the differences and a summary. It returns an error if the new build is clearly worse, if it could not
// complete a scenario, or if nothing was compared.
func report(w io.Writer, opts options, trials []trial) error {
	var bad []uint64
	skipped := 0
	for _, t := range trials {
		t.print(w, len(opts.seeds) == 1)
		if t.skipped != nil {
			skipped++
		}
		if t.failed != nil || len(t.losses()) > 0 {
			bad = append(bad, t.scenario.seed)
		}
	}
	printTotals(w, trials)
	fmt.Fprintf(w, "\nScenarios with %s (old) and %s (new): %d passed, %d failed, %d skipped.\n",
		opts.old, opts.new, len(trials)-len(bad)-skipped, len(bad), skipped)
	if len(bad) > 0 {
		return config.Hint(errors.New("the new build is worse"),
			"To replay a scenario, run: make compare OLD=%q NEW=%q SEED=%d\nIf a loss is intended, add it to %s.",
			opts.old, opts.new, bad[0], opts.acceptedFile)
	}
	if skipped == len(trials) {
		return errors.New("no scenario could be compared")
	}
	return nil
}

// print prints the scenario of t and the table of its findings. Unless all is true, it omits the outcomes that are the
// same, and prints nothing for a scenario without differences.
func (t trial) print(w io.Writer, all bool) {
	title := fmt.Sprintf("\nseed %d: %v\n", t.scenario.seed, t.scenario)
	shown := slices.DeleteFunc(slices.Clone(t.findings), func(f finding) bool { return f.verdict == same && !all })
	switch {
	case t.failed != nil:
		fmt.Fprintf(w, "%s  FAILED: the new build cannot complete it: %v\n", title, t.failed)
	case t.skipped != nil:
		fmt.Fprintf(w, "%s  skipped: %v\n", title, t.skipped)
	case len(shown) > 0:
		fmt.Fprint(w, title)
		printFindings(w, shown)
		if t.firstError != nil {
			fmt.Fprintf(w, "  the first error of the new build: %v\n", t.firstError)
		}
	}
}

func printFindings(w io.Writer, findings []finding) {
	const row = "  %-23s  %13s  %13s  %4v  %s\n"
	fmt.Fprintf(w, row, "outcome", "old", "new", "runs", "verdict")
	for _, f := range findings {
		text := string(f.verdict)
		if f.reason != "" {
			text += ": " + f.reason
		}
		fmt.Fprintf(w, row, f.outcome.name, formatRange(f.old), formatRange(f.new), len(f.new), text)
	}
}

// printTotals prints, for each outcome that differs anywhere, how many scenarios have each verdict.
func printTotals(w io.Writer, trials []trial) {
	totals := map[*outcome]map[verdict]int{}
	for _, t := range trials {
		for _, f := range t.findings {
			if f.verdict == same {
				continue
			}
			if totals[f.outcome] == nil {
				totals[f.outcome] = map[verdict]int{}
			}
			totals[f.outcome][f.verdict]++
		}
	}
	if len(totals) == 0 || len(trials) == 1 {
		return
	}
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	defer table.Flush()
	fmt.Fprint(table, "\nNumber of scenarios that differ:\n  outcome\tworse\taccepted\tbetter\n")
	for _, o := range outcomes {
		if n := totals[o]; n != nil {
			fmt.Fprintf(table, "  %s\t%d\t%d\t%d\n", o.name, n[worse], n[acceptedLoss], n[better])
		}
	}
}

// formatRange formats the smallest and the largest of values.
func formatRange(values []float64) string {
	low, high := formatValue(slices.Min(values)), formatValue(slices.Max(values))
	if low == high {
		return low
	}
	return low + "-" + high
}

func formatValue(value float64) string {
	if value >= 100 {
		return strconv.Itoa(int(math.Round(value)))
	}
	return strconv.FormatFloat(value, 'g', 3, 64)
}
