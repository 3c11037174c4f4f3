package nodename

import (
	"strings"
	"testing"
)

func TestValid(t *testing.T) {
	for s, want := range map[string]bool{
		"n1": true, "_n": true, "cache-1.example.com": true, strings.Repeat("n", 64): true,
		"": false, ".": false, "..": false, ".n": false, "-n": false, "a/b": false, "a b": false, "n1\n": false,
		strings.Repeat("n", 65): false, "é": false,
	} {
		if got := Valid(s); got != want {
			t.Errorf("Valid(%q) = %t, want %t", s, got, want)
		}
	}
}
