package dblist

import (
	"slices"
	"testing"
)

func TestFormat(t *testing.T) {
	for want, databases := range map[string][]int{
		"":           nil,
		"1,2,3":      {3, 1, 2, 1},
		"0,4-7,9,10": {0, 4, 5, 6, 7, 9, 10},
	} {
		if got := Format(databases); got != want {
			t.Errorf("%v: got %q, want %q", databases, got, want)
		}
	}
}

func TestSet(t *testing.T) {
	s := Of(63, 0, 7, 7, 64, -1)
	if got := s.List(); !slices.Equal(got, []int{0, 7, 63}) || !s.Has(63) || s.Has(1) {
		t.Errorf("got %v", got)
	}
	if got := Format((All &^ s).List()); got != "1-6,8-62" || All.Has(64) {
		t.Errorf("the other databases are %s", got)
	}
}

func TestParseRange(t *testing.T) {
	for word, want := range map[string][]int{
		"7": {7}, "4-6": {4, 5, 6}, "63-63": {63},
		"": nil, "64": nil, "60-64": nil, "6-4": nil, "-4": nil, "4-": nil, "1-2-3": nil, "a-b": nil, "0-256": nil,
	} {
		if got, ok := ParseRange(word); !slices.Equal(got, want) || ok != (want != nil) {
			t.Errorf("%q: got %v, %t, want %v", word, got, ok, want)
		}
	}
}
