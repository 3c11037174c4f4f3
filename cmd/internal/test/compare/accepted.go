package main

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/base/textfile"
)

// An acceptedList holds the lines of accepted.txt, whose comment describes the format.
type acceptedList []acceptance

// An acceptance allows one outcome to be worse in the scenarios that meet all its conditions.
type acceptance struct {
	outcome    *outcome
	conditions map[*trait][]string // Each of these traits must have one of the listed values.
	reason     string
}

// reasonFor returns the reason why o may be worse in s, or "" if it may not.
func (list acceptedList) reasonFor(s scenario, o *outcome) string {
	for _, a := range list {
		if a.outcome == o && a.covers(s) {
			return a.reason
		}
	}
	return ""
}

func (a acceptance) covers(s scenario) bool {
	for t, values := range a.conditions {
		if !slices.Contains(values, s.values[t]) {
			return false
		}
	}
	return true
}

func readAccepted(path string) (acceptedList, error) {
	text, err := textfile.ReadFile(path)
	if err != nil {
		return nil, fmt.Errorf("reading the accepted losses: %w", err)
	}
	var list acceptedList
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.Join(strings.Fields(line), " ")
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		a, err := parseAcceptance(line)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", path, i+1, err)
		}
		list = append(list, a)
	}
	return list, nil
}

// closeGaps removes the spaces around the signs of a condition.
var closeGaps = strings.NewReplacer(" = ", "=", " =", "=", "= ", "=", " , ", ",", " ,", ",", ", ", ",")

// parseAcceptance parses a line whose words are separated by single spaces.
func parseAcceptance(line string) (acceptance, error) {
	loss, reason, _ := strings.Cut(line, ":")
	words := strings.Fields(closeGaps.Replace(strings.ToLower(loss)))
	a := acceptance{conditions: map[*trait][]string{}, reason: strings.TrimSpace(reason)}
	if len(words) == 0 || a.reason == "" {
		return a, errors.New(`the outcome or the reason is missing: write "OUTCOME TRAIT=VALUE ...: REASON"`)
	}
	var err error
	a.outcome, err = lookUp("outcome", words[0], outcomes, (*outcome).String)
	if err != nil {
		return a, err
	}
	for _, condition := range words[1:] {
		if err := a.addCondition(condition); err != nil {
			return a, err
		}
	}
	return a, nil
}

// addCondition parses a condition such as "limit=keys,bytes".
func (a acceptance) addCondition(condition string) error {
	name, values, ok := strings.Cut(condition, "=")
	if !ok {
		return fmt.Errorf("%q is not a condition: write TRAIT=VALUE, and a colon before the reason", condition)
	}
	t, err := lookUp("trait", name, traits, func(t *trait) string { return t.name })
	if err != nil {
		return err
	}
	if a.conditions[t] != nil {
		return fmt.Errorf("%s appears twice: name it once, with commas between its values", name)
	}
	for value := range strings.SplitSeq(values, ",") {
		if _, err := lookUp("value", value, t.values, func(v string) string { return v }); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		a.conditions[t] = append(a.conditions[t], value)
	}
	return nil
}

// lookUp returns the element of list that has the given name. If there is none, the error lists the valid names.
func lookUp[T any](kind, name string, list []T, nameOf func(T) string) (found T, err error) {
	var names []string
	for _, element := range list {
		if nameOf(element) == name {
			return element, nil
		}
		names = append(names, nameOf(element))
	}
	return found, fmt.Errorf("unknown %s %q: use one of %s", kind, name, strings.Join(slices.Compact(names), ", "))
}
