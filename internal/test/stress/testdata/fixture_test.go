package fixture

import (
	"os"
	"runtime"
	"testing"
)

func TestPasses(t *testing.T) {}

func TestFailsSometimes(t *testing.T) {
	t.Run("passes", func(t *testing.T) {})
	t.Run("on one CPU", func(t *testing.T) {
		if runtime.GOMAXPROCS(0) == 1 {
			t.Error("wrong result")
		}
	})
}

func TestExits(t *testing.T) { os.Exit(3) }
