package config

import (
	"fmt"
	"io"
	"strings"
)

// Template prints a configuration file for -config in which every setting is commented out and preceded by its
// description. Host-dependent defaults are omitted, so the output is the same on every machine.
func (s *Set) Template(w io.Writer) {
	wrapText(w, fileWidth, "# ", "# ", "Configuration file for "+s.program+". Each setting is shown commented out, "+
		"with its default or a placeholder in capitals. To change a setting, remove the \"#\" before its name, "+
		"and edit its value. Run \""+s.program+" -check -config FILE\" to validate the file.")
	for _, g := range s.groups {
		title := "\n\n# " + g.title + "\n"
		for _, f := range g.flags {
			if f.isAction || f.name == "config" {
				continue
			}
			fmt.Fprintln(w, title)
			title = ""
			usage, val := f.usage, f.shownDefault()
			if strings.Contains(f.arg, "|") {
				usage += " (" + f.arg + ")"
			}
			if val == "" {
				val = f.arg
			}
			wrapText(w, fileWidth, "# ", "# ", usage)
			fmt.Fprintln(w, strings.TrimSpace("#"+f.name+" "+val))
		}
	}
}
