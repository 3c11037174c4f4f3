package dist

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestChartStopsHoldingTheLevel checks that the upgrade guide's Helm options first set -hold-level, and then unset it.
func TestChartStopsHoldingTheLevel(t *testing.T) {
	guide, err := os.ReadFile(testutil.SourcePath("docs/upgrades/README.md"))
	testutil.OK(t, err)
	options := regexp.MustCompile(`--set settings\.hold-level=\w+`).FindAllString(string(guide), -1)
	if len(options) != 2 {
		t.Fatalf("the guide has %q, want one option that sets -hold-level and one that unsets it", options)
	}
	variable := regexp.MustCompile(`name: DC_SERVER_HOLD_LEVEL\s+value: "(.*)"`)
	for i, want := range []string{"true", "false"} {
		soFar := strings.Join(options[:i+1], " ") // An upgrade reuses the earlier values.
		out, err := helm(t, "template a ./chart -s templates/nodes.yaml --set image=x "+soFar)
		testutil.OK(t, err)
		if got := variable.FindStringSubmatch(out); got == nil || got[1] != want {
			t.Errorf("%s: the nodes get %q, want the value %s", soFar, got, want)
		}
	}
}
