package testutil

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/base/poison"
)

// init poisons reused buffers in every test program that imports this package, unless the program runs benchmarks.
func init() {
	isBenchmark := slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg, "-test.bench") })
	poison.Enabled = testing.Testing() && !isBenchmark
}
