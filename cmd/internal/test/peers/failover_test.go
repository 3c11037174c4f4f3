package main

import (
	"strings"
	"testing"
	"time"
)

func TestLoggedBetween(t *testing.T) {
	const log = "time=2026-01-02T03:04:05.000Z level=INFO msg=before\n" +
		"time=2026-01-02T03:04:05.100Z level=INFO msg=begins\n" +
		"no time\n" +
		"time=2026-01-02T03:04:05.200+00:00 level=INFO msg=ends\n" +
		"time=2026-01-02T03:04:05.201Z level=INFO msg=after\n"
	from := time.Date(2026, 1, 2, 3, 4, 5, 100_500_000, time.UTC)
	got := loggedBetween(log, from, from.Add(100*time.Millisecond))
	if strings.Count(got, "\n") != 2 || !strings.Contains(got, "msg=begins") || !strings.Contains(got, "msg=ends") {
		t.Errorf("got\n%s", got)
	}
}
