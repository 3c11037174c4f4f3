package config

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/distcache/distcache/internal/base/textfile"
)

// readFile sets from the file what neither the command line nor the environment has set. Each line is one setting: a
// flag's name, white space or "=" or both, and its value. A name alone is a flag without a value. Package written says
// what else is on a line.
func (s *Set) readFile() error {
	b, err := textfile.ReadFile(s.file)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("-config: there is no file %s", s.file)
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
		return fmt.Errorf("there is no setting %q: did you mean %q?", name, s.nearestSetting(name))
	case f == nil || f.isAction:
		return fmt.Errorf("there is no setting %q: a setting is a flag's name without the dash", name)
	case name == "config":
		return errors.New("a file of settings cannot name another")
	case f.line > 0 && !f.isList && !f.repeatable:
		return fmt.Errorf("%s is there twice: line %d has it too", name, f.line)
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

// read reads the text of a flag's value in a file or in the environment: several values for a flag that may be
// repeated, none where there is only a comment.
func (v *value) read(raw string) (values []string, err error) {
	if v.isList {
		return textfile.Fields(raw)
	}
	if !v.freeText && !strings.Contains(raw, "/") { // no file's name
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

// resolveAmbiguousPath decides between a file's name as it stands and as it is meant. The first release took quotes and comments
// for a part of the name: a data directory that it made has all sessions, and the one that is meant may be new.
func (v *value) resolveAmbiguousPath(raw, meant string, err error) (string, error) {
	_, missing := os.Lstat(raw)
	switch {
	case missing != nil:
		return meant, err
	case err != nil:
		return raw, nil
	case v.arg == "PATH": // the program makes it
		return meant, nil
	}
	return "", fmt.Errorf("may mean two things, as something is there whose whole name is %q: to mean that, put the "+
		"whole in quotes; to mean %q, write it without quotes, and the comment on a line of its own", raw, meant)
}
