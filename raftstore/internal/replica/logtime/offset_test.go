package logtime

import (
	"testing"
	"time"
)

func TestWrongClocks(t *testing.T) {
	got := Wrong([]Offset{{"n1", time.Hour + 40*time.Millisecond}, {"n2", Slack}, {"n3", -Slack},
		{"n4", -90 * time.Second}})
	if want := "n1 is 1h0m0s ahead, n4 is 1m30s behind"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
