package logtime

import (
	"testing"
	"time"
)

func TestDescribeSkew(t *testing.T) {
	got := DescribeSkew([]Offset{{"n1", time.Hour + 40*time.Millisecond}, {"n2", MaxSkew}, {"n3", -MaxSkew},
		{"n4", -90 * time.Second}})
	if want := "n1 is 1h0m0s ahead, n4 is 1m30s behind"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
