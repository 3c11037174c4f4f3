package config

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"
)

// The width of usage, the rightmost start of its second column (a flag that is too long gets a line of its own), and
// the width of a file of settings.
const (
	usageWidth = 80
	flagWidth  = 24
	fileWidth  = 100
)

// Usage prints the intro and all flags, group by group, in two columns.
func (s *Set) Usage(w io.Writer) {
	Text(w, s.intro)
	s.Flags(w)
	example := s.Variable(s.groups[0].flags[0].name)
	flag := "A flag"
	if s.Completer.Refuses != nil { // there are commands, and the flags of one are orders
		flag = "A flag of all commands"
	}
	last := flag + " that is not given is looked for in the environment, there named like " + example
	if s.flags["config"] != nil {
		last += ", and then in the file that -config names"
	}
	fmt.Fprintln(w)
	Text(w, last+".")
}

// Text prints paragraphs, which have empty lines between them, in lines as wide as usage has. Lines that begin with a
// space stay as they are.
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

// Columns prints rows of two columns, as usage has flags and what they do.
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

// Flags prints the named flags, or without names all flags, group by group.
func (s *Set) Flags(w io.Writer, names ...string) {
	wanted := func(f *value) bool { return len(names) == 0 || slices.Contains(names, f.name) }
	left := len("-h, -help, -?")
	for _, f := range s.flags {
		if n := utf8.RuneCountInString(f.synopsis()); wanted(f) && n <= flagWidth {
			left = max(left, n)
		}
	}
	for _, g := range s.groups {
		title := "\n" + g.title + ":\n"
		for _, f := range g.flags {
			if wanted(f) {
				fmt.Fprint(w, title)
				title = ""
				printRow(w, left, f.synopsis(), f.description())
			}
		}
	}
	fmt.Fprintln(w)
	printRow(w, left, "-version", "print the version")
	printRow(w, left, "-h, -help, -?", "print this")
}

func (v *value) synopsis() string { return strings.TrimSpace("-" + v.name + " " + v.arg) }

func (v *value) description() string {
	if v.defaultText == "" {
		return v.usage
	}
	return v.usage + " (default " + v.defaultText + ")"
}

// row prints one flag: its synopsis in the left column, its description wrapped in the right.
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

// fill prints text behind the beginning of a line, and goes on in lines that begin with indent.
func wrapText(w io.Writer, width int, line, indent, text string) {
	fresh := true
	for _, word := range strings.Fields(text) {
		if !fresh && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width {
			fmt.Fprintln(w, line)
			line, fresh = indent, true
		}
		if !fresh {
			line += " "
		}
		line += word
		fresh = false
	}
	fmt.Fprintln(w, line)
}
