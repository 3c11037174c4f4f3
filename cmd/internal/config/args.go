package config

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/distcache/distcache/internal/base/textfile"
)

// A flagArg is one occurrence of a flag on the command line.
type flagArg struct {
	name     string
	value    string
	hasValue bool // hasValue is false if the flag is unknown, or if the command line ends before its value.
}

// parseArgs parses the command line. It returns the operands, the name of the help or version flag if one was given,
// and the first error. It continues after an error, so that -h and -version work even if other flags are invalid.
func (s *Set) parseArgs(args []string) (operands []string, infoFlag string, first error) {
	s.source = commandLine
	flags, operands := s.splitArgs(args)
	s.selectCommand(operands)
	for _, arg := range flags {
		switch arg.name {
		case "h", "help", "?", "version":
			infoFlag = arg.name
		default:
			first = cmp.Or(first, s.setArg(arg))
		}
	}
	return operands, infoFlag, first
}

// splitArgs separates the flags and their values from the operands. It sets no flag.
func (s *Set) splitArgs(args []string) (flags []flagArg, operands []string) {
	for len(args) > 0 {
		arg := args[0]
		args = args[1:]
		if typed, _, _ := strings.Cut(textfile.NormalizeDash(arg), "="); s.flags[strings.TrimLeft(typed, "-")] != nil {
			arg = textfile.NormalizeDash(arg)
		}
		if arg == "--" {
			return flags, append(operands, args...)
		}
		if len(arg) < 2 || arg[0] != '-' {
			operands = append(operands, arg)
			continue
		}
		name, val, hasValue := strings.Cut(strings.TrimPrefix(arg[1:], "-"), "=")
		switch f := s.flags[name]; {
		case f == nil || hasValue:
		case f.isBool:
			val, hasValue = "true", true
		case len(args) > 0:
			val, hasValue = args[0], true
			args = args[1:]
		}
		flags = append(flags, flagArg{name, val, hasValue})
	}
	return flags, operands
}

// Removed adds advice to the error for the named flag, which no longer exists.
func (s *Set) Removed(name, advice string) {
	if s.removed == nil {
		s.removed = make(map[string]string)
	}
	s.removed[name] = advice
}

// setArg sets the flag that arg names.
func (s *Set) setArg(arg flagArg) error {
	f := s.flags[arg.name]
	if f == nil {
		if advice := s.removed[arg.name]; advice != "" {
			return fmt.Errorf("unknown flag -%s: %s", arg.name, advice)
		}
		if nearest := s.nearestFlag(arg.name); nearest != "" {
			return fmt.Errorf("unknown flag -%s: did you mean -%s?", arg.name, nearest)
		}
		return fmt.Errorf("unknown flag -%s", arg.name)
	}
	if !arg.hasValue {
		return fmt.Errorf("-%s needs a value: it takes %s", f.name, f.takes)
	}
	if err := textfile.CheckArgument(arg.value); err != nil {
		return fmt.Errorf("-%s has a value that %w", f.name, err)
	}
	addsUp := f.isList || f.repeatable
	if f.from == commandLine && !addsUp && arg.value != f.lastArg {
		f.overridden = true
	}
	f.lastArg = arg.value
	return s.set(f, arg.value)
}
