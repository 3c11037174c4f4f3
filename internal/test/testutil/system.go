package testutil

import (
	"runtime"
	"testing"
)

// NeedsLinux skips the test on other systems. feature names what the test uses, such as "/proc".
func NeedsLinux(t testing.TB, feature string) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skipf("this test needs Linux, for %s", feature)
	}
}
