//go:build !linux

package testutil

import "testing"

// SmallDisk skips the test, because it can mount a small file system only on Linux.
func SmallDisk(t testing.TB, _ int) string {
	t.Helper()
	NeedsLinux(t, "a tmpfs")
	return ""
}

// FillDisk skips the test, like [SmallDisk].
func FillDisk(t testing.TB, _ string, _ int64) (free func()) {
	t.Helper()
	NeedsLinux(t, "a tmpfs")
	return nil
}
