package main

import (
	"math"
	"slices"
)

// A comparison is the table of a subcommand. It has a column for each system or case, and a row for each figure. A cell
// holds one value per round.
type comparison struct {
	title   string
	columns []string
	figures []string                // figures holds the names of the rows, in the order of their first values.
	values  map[[2]string][]float64 // The key is the name of a column and the name of a figure.
	notes   []string
	// withheld counts the measurements of each column and operation, to number the rounds in marks.
	withheld map[[2]string]int
	markdown bool // markdown selects a Markdown table instead of aligned columns.
}

// newTable adds a table to the report. It gets further columns when they get values.
func (l *lab) newTable(title string, columns ...string) *comparison {
	t := &comparison{title: title, columns: columns, values: map[[2]string][]float64{}, withheld: map[[2]string]int{}}
	l.tables = append(l.tables, t)
	return t
}

// add appends the value of one round to a cell. A figure gets no row while all its values are unknown.
func (t *comparison) add(column, figure string, value float64) {
	if !slices.Contains(t.columns, column) {
		t.columns = append(t.columns, column)
	}
	if !slices.Contains(t.figures, figure) && !math.IsNaN(value) {
		t.figures = append(t.figures, figure)
	}
	key := [2]string{column, figure}
	t.values[key] = append(t.values[key], value)
}

const withheldFigure = "CPU time withheld by the hypervisor, %"

// addWithheld notes the percentage of CPU time that the hypervisor withheld in one round of the measurement named what.
// It marks the round if that is too much.
func (t *comparison) addWithheld(column, what string, percent float64) {
	key := [2]string{column, withheldFigure}
	t.values[key] = append(t.values[key], percent)
	key[1] = what
	t.withheld[key]++
	t.notes = append(t.notes, withheldMark(percent, "%s, %s, round %d", column, what, t.withheld[key])...)
}

// block returns the table, with the ratios of its first column to each other column.
func (t *comparison) block() block {
	first, others := t.columns[0], t.columns[1:]
	header := append([]string{""}, t.columns...)
	for _, other := range others {
		header = append(header, first+" ÷ "+other)
	}
	b := block{title: t.title, lines: t.notes, table: [][]string{header}, markdown: t.markdown}
	figures := slices.Clone(t.figures)
	if len(t.withheld) > 0 {
		figures = append(figures, withheldFigure)
	}
	for _, figure := range figures {
		of := func(column string) []float64 { return t.values[[2]string{column, figure}] }
		row := []string{figure}
		for _, column := range t.columns {
			row = append(row, formatRounds(of(column)))
		}
		for _, other := range others {
			var ratios []float64
			for round := range min(len(of(first)), len(of(other))) {
				if of(other)[round] != 0 && figure != withheldFigure {
					ratios = append(ratios, of(first)[round]/of(other)[round])
				}
			}
			row = append(row, formatRounds(ratios))
		}
		b.table = append(b.table, row)
	}
	return b
}

// formatRounds formats the values of a cell. A single value has no range.
func formatRounds(values []float64) string {
	if len(values) == 1 {
		return formatNumber(3, values[0])
	}
	return formatSpread(3, newSpread(values))
}
