package dist

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestChartAlertsHaveNamespace gives the chart's rules the input of every scenario in alerts_test.yml, with the label
// namespace that the Prometheus Operator adds. Each alert must keep the label, or no AlertmanagerConfig would get it.
func TestChartAlertsHaveNamespace(t *testing.T) {
	out, err := helm(t, "template a ./chart -n shop --set image=x,monitoring.enabled=true -s templates/monitoring.yaml")
	testutil.OK(t, err)
	testutil.Needs(t, "promtool")
	var rule struct{ Spec any }
	testutil.OK(t, yaml.Unmarshal([]byte(out[strings.Index(out, "kind: PrometheusRule"):]), &rule))

	source, err := os.ReadFile(testutil.SourcePath("docs/alerts_test.yml"))
	testutil.OK(t, err)
	var file struct {
		Tests []struct {
			Name, Interval string
			Input          []struct{ Series, Values string } `yaml:"input_series"`
		}
	}
	testutil.OK(t, yaml.Unmarshal(source, &file))
	// Neither expression may have a result.
	checks := []map[string]any{
		{"eval_time": "20m", "expr": `group by (alertname) (count_over_time(ALERTS{namespace!="shop"}[1h]))`},
		// This alert is raised in every scenario, because none has the chart's job. It shows that the rules are loaded.
		{"eval_time": "20m", "expr": `absent(ALERTS{alertname="DistcacheNotScraped", namespace="shop"})`},
	}
	var tests []any
	for _, scenario := range file.Tests {
		for i := range scenario.Input {
			input := &scenario.Input[i]
			input.Series = strings.Replace(input.Series, "{", `{namespace="shop", `, 1)
		}
		tests = append(tests, map[string]any{"name": scenario.Name, "interval": scenario.Interval,
			"input_series": scenario.Input, "promql_expr_test": checks})
	}

	dir := t.TempDir()
	writeYAML(t, filepath.Join(dir, "rules.yml"), rule.Spec)
	writeYAML(t, filepath.Join(dir, "tests.yml"), map[string]any{"rule_files": []string{"rules.yml"}, "tests": tests})
	promtool := exec.Command("promtool", "test", "rules", filepath.Join(dir, "tests.yml"))
	if out, err := promtool.CombinedOutput(); err != nil {
		t.Errorf("promtool: %v\n%s", err, out)
	}
}

func writeYAML(t *testing.T, path string, value any) {
	text, err := yaml.Marshal(value)
	testutil.OK(t, err)
	testutil.OK(t, os.WriteFile(path, text, 0o600))
}
