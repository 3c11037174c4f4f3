package realclock

import (
	"testing"
	"testing/synctest"
)

func TestInBubble(t *testing.T) {
	if InBubble() {
		t.Error("the real clock is taken for a bubble's")
	}
	synctest.Test(t, func(t *testing.T) {
		if !InBubble() {
			t.Error("a bubble's clock is taken for the real one")
		}
	})
}

func TestPackageUnderTest(t *testing.T) {
	if got := packageUnderTest(); got != "internal/test/realclock" {
		t.Errorf("the package under test is %q", got)
	}
}
