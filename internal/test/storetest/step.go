package storetest

import (
	"testing"

	"github.com/distcache/distcache/internal/test/realclock"
)

// step runs one part of a suite as a subtest. A bubble allows no subtests, so there it logs the name and calls test.
func step(t *testing.T, name string, test func(*testing.T)) {
	t.Helper()
	if !realclock.InBubble() {
		t.Run(name, test)
		return
	}
	t.Log(name)
	test(t)
}
