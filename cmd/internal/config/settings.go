package config

import "fmt"

// A Setting is a flag that was set on the command line, in the environment or in the configuration file.
type Setting struct {
	Name   string   `json:"name"`
	Values []string `json:"values"` // as they were given; only lists and repeatable flags have several
	// Source is "command line", the environment variable after a "$", or the file and line, as in "a.conf:3".
	Source string `json:"source"`
}

// hiddenCommand replaces the value of a flag that is a shell command, because a command may contain credentials.
const hiddenCommand = "(a command, not shown)"

// Settings returns the flags that have been set, in the order of the help text. Call it after Parse.
func (s *Set) Settings() []Setting {
	settings := []Setting{}
	for _, g := range s.groups {
		for _, f := range g.flags {
			if len(f.given) > 0 {
				settings = append(settings, Setting{Name: f.name, Values: f.given, Source: s.sourceOf(f)})
			}
		}
	}
	return settings
}

func (s *Set) sourceOf(f *value) string {
	switch f.from {
	case environment:
		return "$" + s.Variable(f.name)
	case file:
		return fmt.Sprintf("%s:%d", s.file, f.line)
	}
	return "command line"
}

// remember records text, a valid value of the flag, for [Set.Settings].
func (v *value) remember(text string) {
	if v.arg == "COMMAND" {
		text = hiddenCommand
	}
	if !v.isList && !v.repeatable {
		v.given = nil
	}
	v.given = append(v.given, text)
}
