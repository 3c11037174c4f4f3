package dist

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/internal/test/testutil"
)

// helm runs Helm in docs/deploy with the words of args, and returns its standard output.
func helm(t *testing.T, args string) (string, error) {
	t.Helper()
	if os.Getenv(enableEnv) == "" {
		t.Skip("this test needs Helm: run \"make dist-check\"")
	}
	if _, err := exec.LookPath("helm"); err != nil {
		testutil.Missing(t, "helm is not installed; conda-forge has it as kubernetes-helm")
	}
	cmd, stderr := exec.Command("helm", strings.Fields(args)...), new(bytes.Buffer)
	cmd.Dir, cmd.Stderr = testutil.SourcePath("docs/deploy"), stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("helm %s: %w\n%s%s", args, err, out, stderr)
	}
	return string(out), err
}

func TestChartLint(t *testing.T) {
	const options = " --set image=x,replicas=9,seal.secret=s,monitoring.enabled=true,backup.enabled=true" +
		",redis.auth.tlsSecret=s"
	for _, values := range []string{"--set image=x", "-f kubernetes-values.yaml", options,
		"--set tls.caSecret=s" + options, "--set tls.secret=s" + options, "--set tls.issuerRef.name=i" + options} {
		if _, err := helm(t, "lint --strict ./chart "+values); err != nil {
			t.Error(err)
		}
	}
}

func TestChartVersion(t *testing.T) {
	text, err := os.ReadFile(testutil.SourcePath("docs/deploy/chart/Chart.yaml"))
	testutil.OK(t, err)
	var chart map[string]string
	testutil.OK(t, yaml.Unmarshal(text, &chart))
	for _, field := range []string{"version", "appVersion"} {
		if !config.SameRelease(chart[field], config.Release()) {
			t.Errorf("Chart.yaml has the %s %q, want %s", field, chart[field], config.Release())
		}
	}
}

func TestChartUsesExistingClaim(t *testing.T) {
	out, err := helm(t, "template a ./chart -s templates/backup.yaml "+
		"--set image=x,backup.enabled=true,backup.existingClaim=ours")
	testutil.OK(t, err)
	if !strings.Contains(out, `claimName: "ours"`) || strings.Contains(out, "kind: PersistentVolumeClaim") {
		t.Errorf("the backups do not use only the existing claim:\n%s", out)
	}
}

// TestChartKeepsClientsOnOneNode checks the Redis Service's affinity, without which loaded scripts fail with NOSCRIPT.
func TestChartKeepsClientsOnOneNode(t *testing.T) {
	out, err := helm(t, "template a ./chart -s templates/services.yaml --set image=x")
	testutil.OK(t, err)
	_, service, _ := strings.Cut(out, "name: a-distcache-redis\n")
	if !strings.Contains(service, "sessionAffinity: ClientIP") {
		t.Errorf("the Redis Service spreads a client's connections over the nodes:\n%s", out)
	}
}

func TestChartOffersPasswordsOnlyWithACertificate(t *testing.T) {
	for _, values := range []string{"", ",redis.auth=null", ",redis.auth.tlsSecret=ours"} {
		want := strings.HasSuffix(values, "ours")
		out, err := helm(t, "template a ./chart --set image=x"+values)
		testutil.OK(t, err)
		for _, part := range []string{"name: a-distcache-redis-auth\n", "DC_SERVER_REDIS_AUTH,", `secretName: "ours"`} {
			if strings.Contains(out, part) != want {
				t.Errorf("with the values %q: the output has %q: got %t, want %t", values, part, !want, want)
			}
		}
	}
}

func TestChartRefusesBadValues(t *testing.T) {
	for args, want := range map[string]string{
		"a --set image=":                            "image is not set",
		"a --set replicas=2":                        "replicas",
		"a --set replicas=10":                       "replicas",
		"a --set replica=5":                         "replica",
		"a --set redis.password=x":                  "password",
		"a --set storage.size=10GB":                 "size",
		"a --set tls.issuerRef.kind=Issuer":         "name",
		"a --set tls.secret=s,tls.issuerRef.name=i": "set only one of",
		"a --set settings.data=/tmp":                "the chart manages that flag",
		"a --set settings.MAX_BYTES=1GiB":           "MAX_BYTES",
		"a.b":                                       "choose another release name",
		strings.Repeat("a", 36):                     "choose another release name",
	} {
		release, values, _ := strings.Cut(args, " ")
		command := "template " + release + " ./chart --set image=x " + values
		if _, err := helm(t, command); err == nil || !strings.Contains(strings.SplitN(err.Error(), "\n", 2)[1], want) {
			t.Errorf("%s: got %v, want an error with %q", args, err, want)
		}
	}
}

// TestChartAlerts checks that the chart has every alert rule, and that the rules match the ServiceMonitor's job.
func TestChartAlerts(t *testing.T) {
	out, err := helm(t, "template a ./chart -n b --set image=x,monitoring.enabled=true -s templates/monitoring.yaml")
	testutil.OK(t, err)
	source, err := os.ReadFile(testutil.SourcePath("docs/alerts.yml"))
	testutil.OK(t, err)
	var rule struct {
		Spec struct {
			Groups []struct{ Rules []struct{ Expr string } }
		}
	}
	testutil.OK(t, yaml.Unmarshal([]byte(out[strings.Index(out, "kind: PrometheusRule"):]), &rule))
	rules := 0
	for _, group := range rule.Spec.Groups {
		for _, r := range group.Rules {
			rules++
			for _, job := range regexp.MustCompile(`job="(.*?)"`).FindAllStringSubmatch(r.Expr, -1) {
				if !strings.Contains(out, "replacement: "+job[1]+"}") {
					t.Errorf("the ServiceMonitor creates no job for %s", r.Expr)
				}
			}
		}
	}
	if want := bytes.Count(source, []byte("- alert:")); rules != want {
		t.Errorf("the chart has %d rules, want %d", rules, want)
	}
}

const manifestHeader = "" +
	`# A three-node distcache cluster for Kubernetes. The guide containers.md explains how to build the image,
# create the Secret that holds the certificates, and scale the cluster.
#
# In the source tree, "make manifest" generates this file from the chart and kubernetes-values.yaml.
`

// TestManifestMatchesChart checks that kubernetes.yaml is up to date. With the flag -update it rewrites the file.
func TestManifestMatchesChart(t *testing.T) {
	out, err := helm(t, "template distcache ./chart -f kubernetes-values.yaml")
	testutil.OK(t, err)
	// Helm's versions differ in their blank lines.
	out = regexp.MustCompile(`(?m)^(# Source: .*)?\n`).ReplaceAllString(out, "")
	testutil.Golden(t, "../../../../../docs/deploy/kubernetes.yaml", manifestHeader+out)
}
