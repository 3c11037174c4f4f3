package config

import (
	"fmt"
	"io"
	"strings"
)

// Template prints a configuration file for -config in which every setting is commented out and preceded by its
// description. Host-dependent defaults are omitted, so the output is the same on every machine.
func (s *Set) Template(w io.Writer) {
	wrapText(w, fileWidth, "# ", "# ", "Settings of "+s.program+", a line for each: its name and its value. Each is a "+
		"comment here, with its default, or in capitals what it takes: to set one, remove the \"#\" before its name. "+
		"\""+s.program+" -check -config FILE\" says whether the settings would do.")
	for _, g := range s.groups {
		title := "\n\n# " + g.title + "\n"
		for _, f := range g.flags {
			if f.isAction || f.name == "config" {
				continue
			}
			fmt.Fprintln(w, title)
			title = ""
			usage, val := f.usage, f.defaultText
			if strings.Contains(f.arg, "|") {
				usage += " (" + f.arg + ")"
			}
			if val == "" || f.hostDependent {
				val = f.arg
			}
			wrapText(w, fileWidth, "# ", "# ", usage)
			fmt.Fprintln(w, strings.TrimSpace("#"+f.name+" "+val))
		}
	}
}
