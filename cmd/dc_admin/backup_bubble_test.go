package main

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// inBackupBubble runs test in a [testutil.SerialBubble] whose clock is ahead of the file system's. On an earlier clock,
// every backup in a directory would count as misdated.
func inBackupBubble(t *testing.T, test func(*testing.T)) {
	t.Helper()
	testutil.SerialBubble(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2100, time.January, 1, 0, 0, 0, 0, time.UTC)))
		test(t)
	})
}

// runBackupBubble runs test as a subtest of t, like inBackupBubble.
func runBackupBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { inBackupBubble(t, test) })
}
