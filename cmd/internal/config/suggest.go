package config

import (
	"maps"
	"slices"
	"strings"
)

// Nearest returns the element of names that is closest to typed, allowing for misspellings and abbreviations. It
// returns "" if no name is close. In a tie, it returns the earlier name.
func Nearest(typed string, names []string) string {
	const minPrefix = 3
	typed = strings.ToLower(typed)
	nearest, limit := "", min(2, (len(typed)+1)/3)
	for _, name := range names {
		if len(typed) > len(name)+limit {
			continue
		}
		if d := editDistance(typed, name); d <= limit {
			nearest, limit = name, d-1
		}
	}
	if nearest != "" || len(typed) < minPrefix {
		return nearest
	}
	if i := slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, typed) }); i >= 0 {
		return names[i]
	}
	return ""
}

// editDistance counts the insertions, deletions, substitutions and swaps of adjacent bytes that turn a into b (the
// optimal string alignment distance).
func editDistance(a, b string) int {
	d := make([][]int, len(a)+1)
	for i := range d {
		d[i] = make([]int, len(b)+1)
		for j := range d[i] {
			if i == 0 || j == 0 {
				d[i][j] = i + j
				continue
			}
			substitution := d[i-1][j-1]
			if a[i-1] != b[j-1] {
				substitution++
			}
			d[i][j] = min(substitution, d[i-1][j]+1, d[i][j-1]+1)
			if i > 1 && j > 1 && a[i-1] == b[j-2] && a[i-2] == b[j-1] {
				d[i][j] = min(d[i][j], d[i-2][j-2]+1)
			}
		}
	}
	return d[len(a)][len(b)]
}

// nearestFlag returns the flag name that is closest to the misspelled name typed, or "" if no name is close.
func (s *Set) nearestFlag(typed string) string {
	return Nearest(typed, append(slices.Sorted(maps.Keys(s.flags)), "help", "version"))
}

// nearestSetting is like nearestFlag, but considers only the flags that are allowed in a configuration file.
func (s *Set) nearestSetting(typed string) string {
	return Nearest(typed, slices.DeleteFunc(slices.Sorted(maps.Keys(s.flags)), func(name string) bool {
		return s.flags[name].isAction || name == "config"
	}))
}
