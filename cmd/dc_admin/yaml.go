package main

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/textfile"
)

// This file reads and writes the values of a YAML file. It parses a value like the flag of the same name, and not by
// YAML's rules, which would read 010 as 8, 300.000 as 300, and a forgotten value as zero.

// A field is a key of a YAML mapping, and the variable for its value.
type field struct {
	key string
	// value is a pointer of a type that field.parse lists, or a func(*yaml.Node) error that reads the value itself.
	value any
}

type (
	byteLimit   int64    // a size such as 1GiB
	channelList []string // prefixes of channels, which may end in "*"
)

// A lineError is an error in a line of a file.
type lineError struct {
	line int
	error
}

// atNode gives err, which may be nil, the line of n, unless it has a line.
func atNode(n *yaml.Node, err error) error {
	if _, hasLine := err.(lineError); err == nil || hasLine {
		return err
	}
	return lineError{n.Line, err}
}

func errorAt(n *yaml.Node, format string, args ...any) error {
	return atNode(n, fmt.Errorf(format, args...))
}

// readYAML calls read with the only document in the file at path. An error starts with the path and the line.
func readYAML(path string, read func(*yaml.Node) error) error {
	text, err := textfile.ReadFile(path)
	if err != nil {
		return err
	}
	var documents []yaml.Node
	err = yaml.Load(text, &documents, yaml.WithAllDocuments())
	documents = slices.DeleteFunc(documents, func(d yaml.Node) bool { return isNull(d.Content[0]) })
	switch {
	case err != nil:
		err = explainSyntax(err, strings.Split(string(text), "\n"))
	case len(documents) == 0:
		err = errors.New("the file is empty")
	case len(documents) > 1:
		err = errorAt(&documents[1], "a second document starts here; remove the line \"---\"")
	default:
		err = read(documents[0].Content[0])
	}
	if e, ok := err.(lineError); ok {
		return fmt.Errorf("%s:%d: %w", path, e.line, e.error)
	}
	return textfile.WithPath(path, err)
}

// explainSyntax turns err, an error of the YAML library, into a lineError that names the likely cause in lines.
func explainSyntax(err error, lines []string) error {
	e, ok := errors.AsType[*yaml.LoadError](err)
	if !ok || e.Mark.Line == 0 {
		return err
	}
	if i := slices.IndexFunc(lines, func(line string) bool { return strings.Contains(line, "\u00a0") }); i >= 0 {
		return lineError{i + 1, fmt.Errorf("the line has a non-breaking space, which may explain the error in line "+
			"%d: %s", e.Mark.Line, e.Message)}
	}
	message := e.Message
	if e.ContextMark.Line != 0 && e.ContextMark.Line != e.Mark.Line {
		message += fmt.Sprintf(" (%s that starts in line %d)", e.ContextMsg, e.ContextMark.Line)
	}
	if e.Mark.Line <= len(lines) {
		switch line := lines[e.Mark.Line-1]; {
		case strings.HasPrefix(strings.TrimLeft(line, " "), "\t"):
			message = "the line is indented with a tab; YAML needs spaces"
		case strings.Contains(e.ContextMsg, "alias"):
			message = `YAML reads * as an alias; write "*" in quotes`
		}
	}
	return lineError{e.Mark.Line, errors.New(message)}
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

// resolve returns the node for which n stands if it is an alias, and otherwise n.
func resolve(n *yaml.Node) *yaml.Node { return cmp.Or(n.Alias, n) }

// readMapping calls read for each entry of the mapping n, in the file's order. The library refuses repeated keys, and
// merges the mappings under "<<".
func readMapping(n *yaml.Node, read func(key, value *yaml.Node) error) error {
	if n.Kind != yaml.MappingNode {
		return errorAt(n, "expected keys and values, as in {key: value}; check the colons and the indentation")
	}
	var values map[string]yaml.Node
	if err := n.Decode(&values); err != nil {
		return atNode(n, explainSyntax(err, nil))
	}
	var keys []*yaml.Node
	for pair := range slices.Chunk(n.Content, 2) {
		if key := resolve(pair[0]); key.ShortTag() != "!!merge" {
			values[key.Value] = *pair[1] // The library skips a key such as null.
			keys = append(keys, key)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(values)) {
		if !slices.ContainsFunc(keys, func(key *yaml.Node) bool { return key.Value == text }) {
			keys = append(keys, &yaml.Node{Kind: yaml.ScalarNode, Value: text, Line: values[text].Line})
		}
	}
	for _, key := range keys {
		value := values[key.Value]
		if err := read(key, resolve(&value)); err != nil {
			return atNode(key, err)
		}
	}
	return nil
}

// entries returns the function that reads a mapping with arbitrary keys, which may be left empty.
func entries(read func(key, value *yaml.Node) error) func(*yaml.Node) error {
	return func(n *yaml.Node) error {
		if isNull(n) {
			return nil
		}
		return readMapping(n, read)
	}
}

// readFields reads the mapping n, whose keys must be among fields.
func readFields(n *yaml.Node, fields []field) error {
	var known []string
	for _, f := range fields {
		known = append(known, f.key)
	}
	return readMapping(n, func(key, value *yaml.Node) error {
		if i := slices.Index(known, key.Value); i >= 0 {
			return fields[i].read(value)
		}
		typed, _, lacksSpace := strings.Cut(key.Value, ":") // What follows the colon may be a secret.
		if lacksSpace {
			return fmt.Errorf("the colon after %.40q needs a space after it", typed)
		}
		if _, err := strconv.Atoi(typed); err == nil && n.Style == yaml.FlowStyle {
			return errors.New("a comma ends a value; write numbers without commas, and lists in brackets")
		}
		if nearest := config.Nearest(typed, known); nearest != "" {
			return fmt.Errorf("unknown key %.40q: did you mean %q?", typed, nearest)
		}
		return fmt.Errorf("unknown key %.40q: the keys at this level are %s", typed, strings.Join(known, ", "))
	})
}

// read stores the value n in the field's variable.
func (f field) read(n *yaml.Node) error {
	elements := []*yaml.Node{n}
	switch value := f.value.(type) {
	case func(*yaml.Node) error:
		return value(n)
	case *[]int, *[]string, *channelList:
		if n.Kind == yaml.SequenceNode {
			elements = n.Content
		}
	}
	for _, e := range elements {
		var err error
		switch e = resolve(e); {
		case e.Kind != yaml.ScalarNode:
			err = errors.New("expected a plain value; put a value that has a colon or brackets in quotes")
		case isNull(e) || strings.TrimSpace(e.Value) == "":
			err = errors.New("the value is missing")
		default:
			isQuoted := e.Style&(yaml.SingleQuotedStyle|yaml.DoubleQuotedStyle) != 0
			err = f.parse(e.Value, isQuoted && e != n)
		}
		if err != nil {
			return errorAt(e, "%s: %w", f.key, err)
		}
	}
	return nil
}

// parse stores text in the field's variable, or appends its words if that is a list. isOneWord is true for a quoted
// element of a list, which may contain commas and spaces.
func (f field) parse(text string, isOneWord bool) (err error) {
	words := []string{text}
	if !isOneWord {
		words = config.Words(text)
	}
	ok, takes := true, ""
	switch value := f.value.(type) {
	case *string:
		*value = text
	case *bool:
		*value, ok = config.ParseBool(text)
		takes = "true or false"
	case *int64:
		*value, err = strconv.ParseInt(text, 10, 64)
		ok, takes = err == nil && *value >= 0, "a whole number without separators"
	case *byteLimit:
		if *(*int64)(value), err = parseByteLimit(text); err != nil {
			return fmt.Errorf("expected %s: %w", bytesize.Syntax, err)
		}
	case *[]int:
		databases, err := parseDatabases(text)
		*value = append(*value, databases...)
		ok, takes = err == nil, "numbers from 0 to 63, or ranges such as 4-9"
	case *[]string:
		*value = append(*value, words...)
	case *channelList:
		for _, word := range words {
			*value = append(*value, strings.TrimSuffix(word, "*"))
		}
		ok, takes = isOneWord || textfile.ToASCII(text) == text, "plain quotes, dashes and spaces"
	}
	if !ok {
		return fmt.Errorf("expected %s, not %.40q", takes, text)
	}
	return nil
}

// formatFields returns a mapping on one line, with the fields that are not zero.
func formatFields(fields []field) string {
	var pairs []string
	for _, f := range fields {
		if text := f.format(); !slices.Contains([]string{"false", "0", "[]"}, text) {
			pairs = append(pairs, f.key+": "+text)
		}
	}
	return "{" + strings.Join(pairs, ", ") + "}"
}

// format is the inverse of read.
func (f field) format() string {
	var elements []string
	switch value := f.value.(type) {
	case *bool:
		return strconv.FormatBool(*value)
	case *int64:
		return strconv.FormatInt(*value, 10)
	case *byteLimit:
		return bytesize.Exact(int64(*value))
	case *[]int:
		for _, db := range *value {
			elements = append(elements, strconv.Itoa(db))
		}
	case *[]string:
		for _, word := range *value {
			elements = append(elements, strconv.Quote(word))
		}
	case *channelList:
		for _, prefix := range *value {
			elements = append(elements, strconv.Quote(prefix+"*"))
		}
	}
	return "[" + strings.Join(elements, ", ") + "]"
}
