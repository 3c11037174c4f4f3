package config

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/textfile"
)

// A value holds the definition of one flag and records where the flag was set.
type value struct {
	name        string
	usage       string
	defaultText string // the default, as shown in the help
	arg         string // argument placeholder in the help, such as ADDR
	takes       string // description of the valid values, for error messages
	// set parses and stores the flag's value. For a bad value, it returns either ErrInvalidValue or a more specific
	// error.
	set           func(string) error
	isBool        bool // the flag needs no argument
	isList        bool // the flag is repeatable, and each value may be a list
	repeatable    bool // the flag may be given several times, with one value each time
	freeText      bool // the value may contain any characters
	isAction      bool // the flag is valid only on the command line: it is an action, or belongs to a command
	hostDependent bool // the default depends on the machine
	// from says where the flag was set: on the command line, in the environment or in the configuration file.
	from source
	// restatesDefault is true if the configuration file sets the flag to the value that the template shows.
	restatesDefault bool
	line            int // line is the number of the configuration file line that most recently set the flag.

	given      []string // given holds the values in effect, as they were typed; see Set.Settings.
	lastArg    string   // lastArg is the flag's last value on the command line.
	overridden bool     // overridden is true if a value on the command line has replaced a different value there.
}

// ErrInvalidValue is returned by a flag's set function to reject a value without further detail. The user then sees a
// message that says which values the flag accepts.
var ErrInvalidValue = errors.New("invalid value")

// describeError turns err, an error from parsing a flag's value, into a message that names the flag and the values it
// accepts. It returns nil if err is nil.
func (v *value) describeError(text string, err error) error {
	switch err {
	case nil:
		return nil
	case ErrInvalidValue:
		return fmt.Errorf("-%s takes %s, not %q", v.name, v.takes, text)
	}
	return fmt.Errorf("-%s takes %s: %w", v.name, v.takes, err)
}

// NoDefault says that no value of the named flag has the same effect as omitting the flag.
func (s *Set) NoDefault(name string) { s.flags[name].defaultText = "" }

// DefaultsToTrue makes the help and the template show that the named boolean flag is on by default.
func (s *Set) DefaultsToTrue(name string) { s.flags[name].defaultText = "true" }

// shownDefault returns the default that the template shows, or "" if it shows a placeholder.
func (v *value) shownDefault() string {
	switch {
	case v.hostDependent:
		return ""
	case v.isBool && v.defaultText == "":
		return "false"
	}
	return v.defaultText
}

func (s *Set) add(name, usage, deflt string, v *value) {
	v.name = name
	v.usage = usage
	v.defaultText = deflt
	if other := s.flags[name]; other != nil && other.isBool != v.isBool {
		panic("config: -" + name + " is declared both with and without a value") // See rule 2 in command.go.
	}
	s.flags[name] = v
	if len(s.groups) == 0 {
		s.Group("Flags")
	}
	g := s.lastGroup()
	v.isAction = g.command != ""
	g.flags = append(g.flags, v)
}

// Func adds a flag whose value is parsed by the function set. The parameter arg is the value's placeholder in the help,
// such as ADDR. The string named takes describes the valid values, for use in error messages.
func (s *Set) Func(name, arg, takes, deflt, usage string, set func(text string) error) {
	s.add(name, usage, deflt, &value{arg: arg, takes: takes, set: set})
}

// setter returns a function that parses a flag's text and stores the result in *p. That function returns
// ErrInvalidValue if the text cannot be parsed.
func setter[T any](p *T, parse func(text string) (T, bool)) func(string) error {
	return func(text string) error {
		v, ok := parse(text)
		if !ok {
			return ErrInvalidValue
		}
		*p = v
		return nil
	}
}

// Parsed returns a set function for [Set.Func] that parses its text with parse and stores the result in *p.
func Parsed[T any](p *T, parse func(text string) (T, error)) func(string) error {
	return setter(p, func(text string) (T, bool) {
		v, err := parse(text)
		return v, err == nil
	})
}

// OneOf returns a set function for [Set.Func] that stores in *p the value whose String method returns the text.
func OneOf[T fmt.Stringer](p *T, values ...T) func(string) error {
	return setter(p, func(text string) (none T, ok bool) {
		for _, v := range values {
			if v.String() == text {
				return v, true
			}
		}
		return none, false
	})
}

// Bool adds a boolean flag. It needs no argument, but accepts values such as true, no, on and 0.
func (s *Set) Bool(p *bool, name, usage string) {
	s.BoolFunc(name, usage, setter(p, ParseBool))
}

// BoolFunc adds a flag that needs no argument. It calls set with the text after "=", or else with "true".
func (s *Set) BoolFunc(name, usage string, set func(text string) error) {
	s.add(name, usage, "", &value{takes: "true or false", isBool: true, set: set})
}

// ParseBool parses the value of a boolean flag, and reports whether it is valid.
func ParseBool(text string) (v, ok bool) {
	switch strings.ToLower(text) {
	case "1", "true", "yes", "on":
		return true, true
	case "0", "false", "no", "off":
		return false, true
	}
	return false, false
}

// Action adds a boolean flag, such as -check, that makes the tool do something other than its normal work. An action
// flag is valid only on the command line, not in the environment or the configuration file.
func (s *Set) Action(p *bool, name, usage string) {
	s.Bool(p, name, usage)
	s.flags[name].isAction = true
}

// MarkRepeatable allows the named flags to appear more than once in a configuration file, with one value per line.
func (s *Set) MarkRepeatable(names ...string) {
	for _, name := range names {
		s.flags[name].repeatable = true
	}
}

// MarkHostDependent records that the named flag's default depends on the machine, so [Set.Template] omits the default.
func (s *Set) MarkHostDependent(name string) { s.flags[name].hostDependent = true }

// String adds a flag that accepts any non-empty string. The string named takes describes the value in error messages,
// for example "the path of a directory".
func (s *Set) String(p *string, name, arg, takes, usage string) {
	s.Func(name, arg, takes, *p, usage, setter(p, func(text string) (string, bool) { return text, text != "" }))
	s.flags[name].freeText = true
}

// Uint64 adds a flag that takes an integer from 0 to maxValue.
func (s *Set) Uint64(p *uint64, maxValue uint64, name, usage string) {
	takes := "a whole number, 0 or more"
	if maxValue < 1<<62 {
		takes = fmt.Sprintf("a whole number from 0 to %d", maxValue)
	}
	s.number(p, 0, maxValue, name, takes, usage)
}

// Count adds a flag that takes an integer from 1 to maxValue.
func (s *Set) Count(p *uint64, maxValue uint64, name, usage string) {
	s.number(p, 1, maxValue, name, fmt.Sprintf("a whole number from 1 to %d", maxValue), usage)
}

func (s *Set) number(p *uint64, minValue, maxValue uint64, name, takes, usage string) {
	s.Func(name, "N", takes, strconv.FormatUint(*p, 10), usage, setter(p, func(text string) (uint64, bool) {
		n, err := strconv.ParseUint(text, 10, 64)
		return n, err == nil && n >= minValue && n <= maxValue
	}))
}

// Duration adds a flag that takes a positive duration. A default of 0 is not shown in the help, so usage must explain
// it.
func (s *Set) Duration(p *time.Duration, name, usage string) {
	deflt := ""
	if *p != 0 {
		deflt = p.String()
	}
	s.Func(name, "DURATION", "a duration above 0 such as 2s or 500ms", deflt, usage, func(text string) error {
		d, err := ParseDuration(text)
		if err == nil && d <= 0 {
			err = ErrInvalidValue
		}
		if err == nil {
			*p = d
		}
		return err
	})
}

// ParseDuration is like [time.ParseDuration], but also accepts upper-case units and spaces, as in 10S or "10 s". It
// rejects the unit M, which could mean minutes or, as in systemd, months.
func ParseDuration(s string) (time.Duration, error) {
	typed := textfile.CompactUnits(s)
	d, err := time.ParseDuration(strings.ToLower(typed))
	switch {
	case err != nil:
		return 0, ErrInvalidValue
	case strings.Contains(strings.ReplaceAll(strings.ReplaceAll(typed, "MS", ""), "Ms", ""), "M"):
		return 0, fmt.Errorf("%q could mean minutes or months: use a lower-case m for minutes, and write months as "+
			"hours", s)
	}
	return d, nil
}

// Millis adds a flag that takes a number of milliseconds or a duration such as 5s, between minValue and maxValue.
func (s *Set) Millis(p *time.Duration, minValue, maxValue time.Duration, name, usage string) {
	s.numberOrDuration(p, time.Millisecond, minValue, maxValue, name, "MSECS", "milliseconds", usage)
}

// Seconds adds a flag that takes a number of seconds or a duration such as 5m, between 0 and maxValue.
func (s *Set) Seconds(p *time.Duration, maxValue time.Duration, name, usage string) {
	s.numberOrDuration(p, time.Second, 0, maxValue, name, "SECS", "seconds", usage)
}

// numberOrDuration adds a duration flag that also accepts a bare number, which it multiplies by unit. The value must be
// a whole number of milliseconds, the resolution of the wire protocol.
func (s *Set) numberOrDuration(p *time.Duration, unit, minValue, maxValue time.Duration, name, arg, units,
	usage string) {
	takes := fmt.Sprintf("a number of %s from %d to %d, or a duration such as 5s", units, minValue/unit, maxValue/unit)
	s.Func(name, arg, takes, strconv.FormatInt(int64(*p/unit), 10), usage, func(text string) error {
		d, err := ParseDuration(text)
		if n, notNumber := strconv.ParseInt(text, 10, 64); notNumber == nil && n >= 0 && n <= int64(maxValue/unit) {
			d, err = time.Duration(n)*unit, nil
		}
		if err != nil {
			return err
		}
		if d < minValue || d > maxValue || d%time.Millisecond != 0 {
			return ErrInvalidValue
		}
		*p = d
		return nil
	})
}

// Bytes adds a flag that takes a number of bytes or a size such as 4Ki, from 1 to maxValue.
func (s *Set) Bytes(p *uint64, maxValue uint64, name, usage string) {
	takes := fmt.Sprintf("a whole number from 1 to %d, or a size such as 4Ki", maxValue)
	s.Func(name, "N", takes, strconv.FormatUint(*p, 10), usage, setter(p, func(text string) (uint64, bool) {
		n, err := bytesize.Parse(text)
		return uint64(n), err == nil && n >= 1 && uint64(n) <= maxValue
	}))
}

// Choice adds a flag whose value must be one of words.
func (s *Set) Choice(p *string, words []string, name, usage string) {
	last := len(words) - 1
	takes := strings.Join(words[:last], ", ") + " or " + words[last]
	s.Func(name, strings.Join(words, "|"), takes, *p, usage,
		setter(p, func(text string) (string, bool) { return text, slices.Contains(words, text) }))
}

// HostPort adds a flag that takes HOST:PORT. If optionalHost is true, it also accepts :PORT, which means all
// interfaces.
func (s *Set) HostPort(p *string, optionalHost bool, name, usage string) {
	takes := "HOST:PORT such as 10.0.0.1:7001"
	if optionalHost {
		takes += " or :7001"
	}
	s.Func(name, "HOST:PORT", takes, *p, usage, func(text string) (err error) {
		*p, err = ParseHostPort(text, optionalHost)
		return err
	})
}

// HostPorts adds a repeatable flag that takes a list of HOST:PORT addresses and appends them to *p.
func (s *Set) HostPorts(p *[]string, name, usage string) {
	s.List(name, "HOST:PORT,…", "a comma-separated list of HOST:PORT", usage, func(word string) error {
		hostPort, err := ParseHostPort(word, false)
		*p = append(*p, hostPort)
		return err
	})
}

// List adds a repeatable flag that takes a list of words, separated by commas or white space. It calls add for each
// word.
func (s *Set) List(name, arg, takes, usage string, add func(word string) error) {
	s.add(name, usage, "", &value{arg: arg, takes: takes, isList: true, set: func(text string) error {
		words := Words(text)
		if len(words) == 0 {
			return ErrInvalidValue
		}
		for _, word := range words {
			if err := add(word); err != nil {
				return err
			}
		}
		return nil
	}})
}

// Words splits a list at commas and white space.
func Words(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || unicode.IsSpace(r) })
}
