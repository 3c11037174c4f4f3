package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
)

// A block is a section of the report: a title, lines of text and a table. Each of the three is optional.
type block struct {
	title string
	lines []string
	table [][]string // the first row holds the column names
	// markdown selects a Markdown table instead of aligned columns.
	markdown bool
}

// render writes the report sections to w as plain text with aligned tables.
func render(w io.Writer, blocks []block) error {
	var out strings.Builder
	for i, b := range blocks {
		if i > 0 {
			out.WriteByte('\n')
		}
		fmt.Fprintf(&out, "%s\n\n", b.title)
		for _, line := range b.lines {
			fmt.Fprintf(&out, "  %s\n", strings.ReplaceAll(line, "\n", "\n    "))
		}
		if len(b.lines) > 0 && b.table != nil {
			out.WriteByte('\n')
		}
		if b.markdown {
			writeMarkdown(&out, b.table)
			continue
		}
		tw := tabwriter.NewWriter(&out, 0, 0, 2, ' ', tabwriter.AlignRight)
		for _, row := range b.table {
			fmt.Fprintf(tw, "%s\t\n", strings.Join(row, "\t"))
		}
		tw.Flush()
	}
	_, err := io.WriteString(w, out.String())
	return err
}

// writeMarkdown writes a Markdown table whose first row holds the column names.
func writeMarkdown(out io.Writer, table [][]string) {
	for i, row := range table {
		fmt.Fprintf(out, "| %s |\n", strings.Join(row, " | "))
		if i == 0 {
			fmt.Fprintf(out, "|%s\n", strings.Repeat("---|", len(row)))
		}
	}
}
