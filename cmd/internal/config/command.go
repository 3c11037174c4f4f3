package config

import (
	"fmt"
	"slices"
	"strings"
)

// This file supports a tool whose first operand names a command, as in "dc_admin tickets create web". Each command adds
// its own flags, from which the help, the completion and the checks are derived. The rules are:
//
//  1. The flags that are added before the first command are global.
//  2. Several commands may add a flag of the same name, each with its own meaning. Either all of these flags take a
//     value or none does, because a flag may precede its command.
//  3. A command's flags are read only from the command line. A forgotten environment variable would silently affect
//     later commands.

// A Scope is the part of a command to which some of its flags apply, such as one subcommand.
type Scope struct {
	// Name completes the phrases "Flags for" and "applies only to".
	Name string
	// Matches reports whether the flags apply, given the operands that follow the command's name. If Matches is nil,
	// the scope is the whole command.
	Matches func(operands []string) bool
	// Strict makes it an error to give one of the flags where it does not apply. Otherwise the flag causes a warning.
	Strict bool
}

// Subcommand returns the scope of one subcommand. name has two words, such as "tickets create".
func Subcommand(name string) Scope {
	_, word, _ := strings.Cut(name, " ")
	return Scope{Name: name, Matches: func(operands []string) bool { return len(operands) > 0 && operands[0] == word }}
}

// Command adds a command. Flags added afterwards belong to that command. ignored names the global flags that have no
// effect on the command. They are still accepted, but its help and its completion omit them.
func (s *Set) Command(name string, ignored ...string) {
	g := &group{title: "Flags for " + name, command: name, scope: Scope{Name: name}, ignored: ignored}
	s.groups = append(s.groups, g)
}

// ignores reports whether the named global flag has no effect on command.
func (s *Set) ignores(command, name string) bool {
	return slices.ContainsFunc(s.groups, func(g *group) bool {
		return g.command == command && slices.Contains(g.ignored, name)
	})
}

// Scope limits the flags added afterwards to a part of the current command.
func (s *Set) Scope(scope Scope) {
	s.groups = append(s.groups, &group{title: "Flags for " + scope.Name, command: s.lastGroup().command, scope: scope})
}

// ScopeFlags returns the names of the flags that have been added to the current scope.
func (s *Set) ScopeFlags() (names []string) {
	for _, f := range s.lastGroup().flags {
		names = append(names, f.name)
	}
	return names
}

// hasCommands reports whether the tool has commands.
func (s *Set) hasCommands() bool { return s.lastGroup().command != "" }

// selectCommand gives the flags' names the meanings that they have for the command in operands[0]. It reports whether
// there is such a command.
func (s *Set) selectCommand(operands []string) (found bool) {
	for _, g := range s.groups {
		if g.belongsTo(operands) {
			found = true
			for _, f := range g.flags {
				s.flags[f.name] = f
			}
		}
	}
	return found
}

// belongsTo reports whether g holds flags of the command in operands[0].
func (g *group) belongsTo(operands []string) bool {
	return g.command != "" && len(operands) > 0 && g.command == operands[0]
}

// appliesTo reports whether the flags of g have an effect on a command line with the given operands.
func (g *group) appliesTo(operands []string) bool {
	if !g.belongsTo(operands) {
		return g.command == ""
	}
	return g.scope.Matches == nil || g.scope.Matches(operands[1:])
}

// CheckCommand compares the flags on the command line with the operands that [Set.Parse] has returned. It returns a
// [UsageError] for a flag of another command, or outside its strict scope. It returns a warning for any other flag
// outside its scope, and for a flag whose value a later value has replaced. Warnings quote no values, which may be
// secret.
func (s *Set) CheckCommand(operands []string) (warnings []string, err error) {
	for _, g := range s.groups {
		for _, f := range g.flags {
			switch {
			case f.from != commandLine:
			case g.appliesTo(operands):
				if f.overridden {
					warnings = append(warnings, fmt.Sprintf("-%s is repeated: only its last value is used", f.name))
				}
			case !g.belongsTo(operands):
				return nil, Usagef("-%s applies only to %s", f.name, s.commandsWith(f.name))
			case g.scope.Strict:
				return nil, Usagef("-%s applies only to %s", f.name, g.scope.Name)
			default:
				warnings = append(warnings, fmt.Sprintf("-%s is ignored: it applies only to %s", f.name, g.scope.Name))
			}
		}
	}
	return warnings, nil
}

// commandsWith lists the commands that have the named flag, as in "remove, certs and redis".
func (s *Set) commandsWith(name string) string {
	var commands []string
	for _, g := range s.groups {
		if slices.ContainsFunc(g.flags, func(f *value) bool { return f.name == name }) {
			commands = append(commands, g.command)
		}
	}
	last := len(commands) - 1
	if last == 0 {
		return commands[0]
	}
	return strings.Join(commands[:last], ", ") + " and " + commands[last]
}
