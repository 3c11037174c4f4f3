package metrics_test

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A timeSeries is an element of input_series in the format of "promtool test rules".
type timeSeries struct {
	Series string `json:"series"`
	Values string `json:"values"`
}

// A recording is what Prometheus has scraped during some time.
type recording struct {
	series     []timeSeries
	step       time.Duration // step is the time between two values of a series.
	evaluation time.Duration // evaluation is the time between two evaluations of the rules.
	length     time.Duration
}

// checkAlerts checks that exactly the alerts in want fire at any time of r, according to docs/alerts.yml. It ignores
// DistcacheNotScraped, so that r needs only one job.
func (r recording) checkAlerts(t *testing.T, want ...string) {
	t.Helper()
	type object = map[string]any
	var samples []object
	for _, name := range want {
		samples = append(samples, object{"labels": fmt.Sprintf("{alertname=%q}", name), "value": 1})
	}
	const fired = `group by (alertname) (max_over_time(ALERTS{alertstate="firing",alertname!~".*NotScraped"}[1d]))`
	text, err := json.Marshal(object{
		"rule_files":          []string{testutil.SourcePath("docs/alerts.yml")},
		"evaluation_interval": r.evaluation.String(),
		"tests": []object{{
			"interval":         r.step.String(),
			"input_series":     r.series,
			"promql_expr_test": []object{{"expr": fired, "eval_time": r.length.String(), "exp_samples": samples}},
		}},
	})
	testutil.OK(t, err)
	path := filepath.Join(t.TempDir(), "test.yml")
	testutil.OK(t, os.WriteFile(path, text, 0o600))
	if out, err := exec.Command("promtool", "test", "rules", path).CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}
