package config

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// Layout limits, in columns. usageWidth is the width of the help text. flagWidth is the maximum width of its flag
// column; a longer flag gets a line to itself. fileWidth is the width of the configuration template.
const (
	usageWidth = 80
	flagWidth  = 24
	fileWidth  = 100
)

// Usage prints the help text: the introduction, then the flags by group in two columns. For a tool with subcommands, it
// prints only the global flags.
func (s *Set) Usage(w io.Writer) {
	Text(w, s.intro)
	s.printFlags(w, func(g *group, _ *value) bool { return g.command == "" })
	example := s.Variable(s.groups[0].flags[0].name)
	flag := "Flags"
	if s.hasCommands() {
		flag = "Global flags"
	}
	last := flag + " can also be set with environment variables such as " + example
	if s.flags["config"] != nil {
		last += ", or in the -config file. The command line takes precedence, then the environment"
	}
	fmt.Fprintln(w)
	Text(w, last+".")
}

// CommandFlags prints the help for all flags of command, and for the named global flags unless command ignores them.
func (s *Set) CommandFlags(w io.Writer, command string, global ...string) {
	s.printFlags(w, func(g *group, f *value) bool {
		usesGlobal := slices.Contains(global, f.name) && !s.ignores(command, f.name)
		return g.command == command || usesGlobal
	})
}

// AppendUsage appends text to the description of the named flag. A program uses it for a flag that it shares with other
// programs.
func (s *Set) AppendUsage(name, text string) { s.flags[name].usage += text }

// Text prints text wrapped to the width of the help output. Blank lines separate paragraphs. Lines that start with a
// space are printed unchanged.
func Text(w io.Writer, text string) {
	var words []string
	end := func() {
		if len(words) > 0 {
			wrapText(w, usageWidth, "", "", strings.Join(words, " "))
		}
		words = nil
	}
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if line != "" && line[0] != ' ' {
			words = append(words, line)
			continue
		}
		end()
		fmt.Fprintln(w, line)
	}
	end()
}

// Columns prints rows in two aligned columns, in the same layout as the flags in the help text.
func Columns(w io.Writer, rows [][2]string) {
	left := 0
	for _, r := range rows {
		if n := utf8.RuneCountInString(r[0]); n <= flagWidth {
			left = max(left, n)
		}
	}
	for _, r := range rows {
		printRow(w, left, r[0], r[1])
	}
}

// printFlags prints the help for the wanted flags, by group.
func (s *Set) printFlags(w io.Writer, wanted func(*group, *value) bool) {
	left := len("-h, -help, -?")
	for _, g := range s.groups {
		for _, f := range g.flags {
			if n := utf8.RuneCountInString(f.synopsis()); wanted(g, f) && n <= flagWidth {
				left = max(left, n)
			}
		}
	}
	for _, g := range s.groups {
		title := "\n" + g.title + ":\n"
		for _, f := range g.flags {
			if wanted(g, f) {
				fmt.Fprint(w, title)
				title = ""
				printRow(w, left, f.synopsis(), f.description())
			}
		}
	}
	fmt.Fprintln(w)
	printRow(w, left, "-version", "print the version")
	printRow(w, left, "-h, -help, -?", "print this help")
}

func (v *value) synopsis() string { return strings.TrimSpace("-" + v.name + " " + v.arg) }

func (v *value) description() string {
	if v.defaultText == "" {
		return v.usage
	}
	return v.usage + " (default " + v.defaultText + ")"
}

// printRow prints one flag, with its synopsis in the left column and its wrapped description in the right column.
func printRow(w io.Writer, left int, synopsis, description string) {
	const margin, gap = 2, 3
	indent := strings.Repeat(" ", margin+left+gap)
	line := strings.Repeat(" ", margin) + synopsis
	if n := utf8.RuneCountInString(line); n > margin+left {
		fmt.Fprintln(w, line)
		line = indent
	} else {
		line += strings.Repeat(" ", len(indent)-n)
	}
	wrapText(w, usageWidth, line, indent, description)
}

// wrapText prints text word-wrapped to the given width. first is the prefix of the first line, and indent is the prefix
// of the other lines. Both must have the same length.
func wrapText(w io.Writer, width int, first, indent, text string) {
	prefix := first
	for _, line := range Wrap(strings.Fields(text), width-len(indent)) {
		fmt.Fprintln(w, prefix+line)
		prefix = indent
	}
}

// Wrap joins words into one or more lines of at most width runes. A longer word gets a line of its own.
func Wrap(words []string, width int) (lines []string) {
	line := ""
	for _, word := range words {
		switch {
		case line == "":
			line = word
		case utf8.RuneCountInString(line+" "+word) <= width:
			line += " " + word
		default:
			lines = append(lines, line)
			line = word
		}
	}
	return append(lines, line)
}
