// Package docs tests the alert rules with promtool. The tests of package metrics check that the metrics used by the
// rules exist.
package docs

import (
	"os/exec"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestAlertsFire(t *testing.T) {
	testutil.Large(t)
	testutil.Needs(t, "promtool")
	for _, args := range [][]string{{"check", "rules", "alerts.yml"}, {"test", "rules", "alerts_test.yml"}} {
		if out, err := exec.Command("promtool", args...).CombinedOutput(); err != nil {
			t.Errorf("promtool %q: %v\n%s", args, err, out)
		}
	}
}
