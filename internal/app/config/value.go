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

// A value is one flag, and its place in the tool's settings.
type value struct {
	name          string
	usage         string
	defaultText   string             // for usage
	arg           string             // how usage names what the flag takes: ADDR
	takes         string             // the same in words, for errors: an address such as ...
	set           func(string) error // its error is ErrInvalidValue, or says more than takes does
	isBool        bool               // needs no value
	isList        bool               // may be repeated, and takes several values at a time
	repeatable    bool               // may be repeated
	freeText      bool               // takes any characters
	isAction      bool               // no setting but an order to do something else: on the command line only
	hostDependent bool               // the default depends on the machine
	from          source             // the source that set it
	line          int                // the line of the file that set it last
}

// ErrInvalidValue is a set function's error when the error message need only say what the flag takes.
var ErrInvalidValue = errors.New("not that")

// wrong turns a set function's error into a sentence about the flag.
func (v *value) describeError(text string, err error) error {
	switch err {
	case nil:
		return nil
	case ErrInvalidValue:
		return fmt.Errorf("-%s takes %s, not %q", v.name, v.takes, text)
	}
	return fmt.Errorf("-%s takes %s: %w", v.name, v.takes, err)
}

func (s *Set) add(name, usage, deflt string, v *value) {
	v.name, v.usage, v.defaultText = name, usage, deflt
	s.flags[name] = v
	if len(s.groups) == 0 {
		s.Group("Flags")
	}
	g := s.groups[len(s.groups)-1]
	g.flags = append(g.flags, v)
}

// Func adds a flag whose text goes to the function set. The user sees set's error together with takes, so the error
// need not repeat that.
func (s *Set) Func(name, arg, takes, deflt, usage string, set func(text string) error) {
	s.add(name, usage, deflt, &value{arg: arg, takes: takes, set: set})
}

// into makes a set function of a parse function, which tells whether the text is valid.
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

// Parsed makes a set function for [Set.Func] of a parse function.
func Parsed[T any](p *T, parse func(text string) (T, error)) func(string) error {
	return setter(p, func(text string) (T, bool) {
		v, err := parse(text)
		return v, err == nil
	})
}

// Bool adds a flag that needs no value.
func (s *Set) Bool(p *bool, name, usage string) {
	s.add(name, usage, "", &value{takes: "true or false", isBool: true, set: setter(p, func(text string) (v, ok bool) {
		switch strings.ToLower(text) {
		case "1", "true", "yes", "on":
			return true, true
		case "0", "false", "no", "off":
			return false, true
		}
		return false, false
	})})
}

// Order adds a flag that needs no value, and has the tool do something else than its work. It is no setting: only the
// command line can give it.
func (s *Set) Action(p *bool, name, usage string) {
	s.Bool(p, name, usage)
	s.MarkActions(name)
}

// Orders says that flags are no settings, as with [Set.Order].
func (s *Set) MarkActions(names ...string) {
	for _, name := range names {
		s.flags[name].isAction = true
	}
}

// Repeats says that flags may be repeated, with one value each.
func (s *Set) MarkRepeatable(names ...string) {
	for _, name := range names {
		s.flags[name].repeatable = true
	}
}

// Local says that the default of a flag depends on the machine.
func (s *Set) MarkHostDependent(name string) { s.flags[name].hostDependent = true }

// String adds a flag that takes any text that is not empty. takes describes the text for errors: "the path of a
// directory".
func (s *Set) String(p *string, name, arg, takes, usage string) {
	s.Func(name, arg, takes, *p, usage, setter(p, func(text string) (string, bool) { return text, text != "" }))
	s.flags[name].freeText = true
}

// Uint64 adds a flag that takes a whole number from 0 to most.
func (s *Set) Uint64(p *uint64, maxValue uint64, name, usage string) {
	takes := "a whole number, 0 or more"
	if maxValue < 1<<62 {
		takes = fmt.Sprintf("a whole number from 0 to %d", maxValue)
	}
	s.number(p, 0, maxValue, name, takes, usage)
}

// Count adds a flag that takes a whole number from 1 to most.
func (s *Set) Count(p *uint64, maxValue uint64, name, usage string) {
	s.number(p, 1, maxValue, name, fmt.Sprintf("a whole number from 1 to %d", maxValue), usage)
}

func (s *Set) number(p *uint64, minValue, maxValue uint64, name, takes, usage string) {
	s.Func(name, "N", takes, strconv.FormatUint(*p, 10), usage, setter(p, func(text string) (uint64, bool) {
		n, err := strconv.ParseUint(text, 10, 64)
		return n, err == nil && n >= minValue && n <= maxValue
	}))
}

// Duration adds a flag that takes a length of time above 0. If the default is 0, the usage text has to explain it.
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

// ParseDuration reads a length of time as people write it: 10s, 10S or 10 s. A capital M is a minute to some and a
// month to systemd.
func ParseDuration(s string) (time.Duration, error) {
	typed := textfile.CompactUnits(s)
	d, err := time.ParseDuration(strings.ToLower(typed))
	switch {
	case err != nil:
		return 0, ErrInvalidValue
	case strings.Contains(strings.ReplaceAll(strings.ReplaceAll(typed, "MS", ""), "Ms", ""), "M"):
		return 0, fmt.Errorf("%q could be minutes or months: write minutes with a small m, and months as hours", s)
	}
	return d, nil
}

// Millis adds a flag that takes a number of milliseconds or a duration such as 5s, from least to most.
func (s *Set) Millis(p *time.Duration, minValue, maxValue time.Duration, name, usage string) {
	s.numberOrDuration(p, time.Millisecond, minValue, maxValue, name, "MSECS", "milliseconds", usage)
}

// Seconds adds a flag that takes a number of seconds or a duration such as 5m, from 0 to most.
func (s *Set) Seconds(p *time.Duration, maxValue time.Duration, name, usage string) {
	s.numberOrDuration(p, time.Second, 0, maxValue, name, "SECS", "seconds", usage)
}

// numberOrDuration adds a duration flag for which a bare number counts units. The resolution is a millisecond, as in
// the wire protocol.
func (s *Set) numberOrDuration(p *time.Duration, unit, minValue, maxValue time.Duration, name, arg, units, usage string) {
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

// Bytes adds a flag that takes a number of bytes or a size such as 4Ki, from 1 to most.
func (s *Set) Bytes(p *uint64, maxValue uint64, name, usage string) {
	takes := fmt.Sprintf("a whole number from 1 to %d, or a size such as 4Ki", maxValue)
	s.Func(name, "N", takes, strconv.FormatUint(*p, 10), usage, setter(p, func(text string) (uint64, bool) {
		n, err := bytesize.Parse(text)
		return uint64(n), err == nil && n >= 1 && uint64(n) <= maxValue
	}))
}

// Choice adds a flag that takes one of a few words.
func (s *Set) Choice(p *string, words []string, name, usage string) {
	last := len(words) - 1
	takes := strings.Join(words[:last], ", ") + " or " + words[last]
	s.Func(name, strings.Join(words, "|"), takes, *p, usage,
		setter(p, func(text string) (string, bool) { return text, slices.Contains(words, text) }))
}

// HostPort adds a flag that takes HOST:PORT; with optionalHost also :PORT, which stands for all interfaces.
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

// HostPorts adds a flag that takes one or several HOST:PORT and may be repeated.
func (s *Set) HostPorts(p *[]string, name, usage string) {
	s.List(name, "HOST:PORT,…", "HOST:PORT, or several with commas between them", usage, func(word string) error {
		hostPort, err := ParseHostPort(word, false)
		*p = append(*p, hostPort)
		return err
	})
}

// List adds a flag that takes several words with commas or white space between them, and may be repeated. It calls the
// function one with each word.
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
