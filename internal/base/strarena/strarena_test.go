package strarena

import "testing"

func TestStringsAreCopiesInOneAllocation(t *testing.T) {
	words := [][]byte{[]byte("one"), nil, []byte("three")}
	var got [3]string
	allocations := testing.AllocsPerRun(10, func() {
		var a Arena
		a.Grow(8)
		for i, word := range words {
			got[i] = a.String(word)
		}
	})
	clear(words[0])
	if got != [3]string{"one", "", "three"} || allocations != 1 {
		t.Errorf("got %q with %v allocations", got, allocations)
	}
}
