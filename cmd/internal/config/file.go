package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/distcache/distcache/internal/base/textfile"
)

// readFile reads the configuration file and sets the flags that neither the command line nor the environment has set.
// Each line holds a flag name, then white space or "=" or both, then the value. A name alone enables a boolean flag.
// Package textfile defines the syntax of quotes and comments.
func (s *Set) readFile() error {
	b, err := textfile.ReadFile(s.file)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("-config: file %s does not exist", s.file)
	} else if err != nil {
		return fmt.Errorf("-config: %w", err)
	}
	s.source = file
	n := 0
	for line := range strings.Lines(string(b)) {
		n++
		if textfile.Empty(line) {
			continue
		}
		if err := s.readLine(line, n); err != nil {
			return fmt.Errorf("%s:%d: %w", s.file, n, err)
		}
	}
	return nil
}

func (s *Set) readLine(line string, n int) error {
	name, rest := textfile.Cut(line)
	f := s.flags[name]
	switch {
	case f == nil && !strings.HasPrefix(name, "-") && s.nearestSetting(name) != "":
		return fmt.Errorf("unknown setting %q: did you mean %q?", name, s.nearestSetting(name))
	case f == nil || f.isAction:
		return fmt.Errorf("unknown setting %q: use a flag name without the dash", name)
	case name == "config":
		return errors.New("a configuration file cannot include another configuration file")
	case f.line > 0 && !f.isList && !f.repeatable:
		return fmt.Errorf("%s is already set on line %d", name, f.line)
	}
	f.line = n
	values, err := f.read(rest)
	switch {
	case err != nil:
		return fmt.Errorf("%s %w", name, err)
	case len(values) == 0 && f.isBool:
		values = []string{"true"}
	case len(values) == 0:
		return fmt.Errorf("%s needs a value: it takes %s", name, f.takes)
	}
	if f.from != nowhere && f.from != file {
		return nil
	}
	return s.set(f, values...)
}

// read parses raw, the text of a flag's value in the configuration file or the environment. It may return several
// values for a list flag, and returns none if raw is empty or only a comment.
func (v *value) read(raw string) (values []string, err error) {
	if v.isList {
		return textfile.Fields(raw)
	}
	// Replace typographic characters with their ASCII equivalents. Leave file names and other free text unchanged.
	if !v.freeText && !strings.Contains(raw, "/") {
		raw = textfile.ToASCII(raw)
	}
	raw = strings.TrimSpace(raw)
	if v.arg == "COMMAND" && raw != "" {
		return []string{textfile.Command(raw)}, nil
	}
	val, err := textfile.Value(raw)
	if val != raw && (v.arg == "DIR" || v.arg == "FILE" || v.arg == "PATH") {
		val, err = v.resolveAmbiguousPath(raw, val, err)
	}
	if err != nil || textfile.Empty(raw) {
		return nil, err
	}
	return []string{val}, nil
}

// resolveAmbiguousPath decides whether the quotes and the trailing comment in a path setting are part of the file name.
// Normally they are not. But version 0.1.0 took them literally, so it may have stored data under such a name.
//
// The parameter raw is the literal text. The parameters meant and err are the results of stripping its quotes and
// comment. If a file named raw exists and both readings are valid, the function returns an error that asks the user to
// choose. Files that the program creates itself are exempt.
func (v *value) resolveAmbiguousPath(raw, meant string, err error) (string, error) {
	_, missing := os.Lstat(raw)
	switch {
	case missing != nil:
		return meant, err
	case err != nil:
		return raw, nil
	// Flags of type PATH name files that the program creates itself. An existing file whose name includes the quotes or
	// the comment is only a leftover, so ignore it.
	case v.arg == "PATH":
		return meant, nil
	}
	return "", fmt.Errorf("is ambiguous, because a file or directory exists with the literal name %q: to use that "+
		"name, quote the whole value; to use %q, write it without quotes and move any comment to its own line", raw,
		meant)
}
