package admin

import (
	"os"
	"regexp"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
)

// overviewKinds lists the kinds that "dc_admin check" never prints.
var overviewKinds = []string{kindDominantClient, kindCPU, kindSlowDisk, kindNetwork}

// kindsIn returns the lower-case words that the first group of pattern matches anywhere in the source file at path. It
// fails the test unless all of them are kinds.
func kindsIn(t *testing.T, path, pattern string) (names []string) {
	t.Helper()
	text, err := os.ReadFile(testutil.SourcePath(path))
	testutil.OK(t, err)
	word := regexp.MustCompile(`\b[a-z][a-z-]+`)
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(string(text), -1) {
		names = append(names, word.FindAllString(match[1], -1)...)
	}
	if len(names) == 0 {
		t.Fatalf("%s has no list of kinds that matches %s", path, pattern)
	}
	for _, name := range names {
		if _, position := kindOf(loadstats.Problem{Kind: name}); position == len(kinds) {
			t.Errorf("%s names the unknown kind %s", path, name)
		}
	}
	return names
}

func TestEveryKindHasAnAlert(t *testing.T) {
	alerted := kindsIn(t, "docs/alerts.yml", `- alert: \w+\n +# Kinds: (.*)`)
	exempt := kindsIn(t, "docs/monitoring.md", `\(kinds? (.*?)\)`)
	for _, k := range kinds {
		if slices.Contains(alerted, k.name) == slices.Contains(exempt, k.name) {
			t.Errorf("the kind %s needs either a rule in alerts.yml or an exception in monitoring.md", k.name)
		}
	}
}

func TestGeneralAlertCoversTheKindsThatItNames(t *testing.T) {
	named := kindsIn(t, "docs/alerts.yml", `- alert: DistcacheProblem\n +# Kinds: (.*)`)
	skipped := kindsIn(t, "docs/alerts.yml", `distcache_problems\{kind!~"(.*?)"`)
	var covered []string
	for _, counts := range []map[string]int{CountNodeProblems(raftstore.Status{}), CountProxyProblems(nil)} {
		for name := range counts {
			if !slices.Contains(skipped, name) && !slices.Contains(covered, name) {
				covered = append(covered, name)
			}
		}
	}
	slices.Sort(covered)
	if !slices.Equal(named, covered) {
		t.Errorf("DistcacheProblem names the kinds %q, but covers %q", named, covered)
	}
}

func TestManPageListsEveryKind(t *testing.T) {
	listed := kindsIn(t, "docs/man/dc_admin.1", `(?m)^\.Li kind :\n((?:\.Li .*\n)+)`)
	for _, k := range kinds {
		if slices.Contains(listed, k.name) == slices.Contains(overviewKinds, k.name) {
			t.Errorf("the kind %s must be either in dc_admin.1 or in overviewKinds", k.name)
		}
	}
}
