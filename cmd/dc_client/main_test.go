package main

import "testing"

func TestDefaultMaxProcs(t *testing.T) {
	for all, want := range map[int]int{1: 1, 2: 1, 7: 1, 8: 2, 16: 4, 128: 4} {
		if got := defaultMaxProcs(all); got != want {
			t.Errorf("defaultMaxProcs(%d) = %d, want %d", all, got, want)
		}
	}
}
