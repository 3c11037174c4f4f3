package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// matching returns the default scenarios that meet conditions, which are written as in accepted.txt.
func matching(t *testing.T, conditions string) (found []scenario) {
	t.Helper()
	filter, err := parseAcceptance("errors " + conditions + ": a filter")
	testutil.OK(t, err)
	seeds, err := parseSeeds(defaultSeeds)
	testutil.OK(t, err)
	for _, seed := range seeds {
		if s := draw(seed); filter.covers(s) {
			found = append(found, s)
		}
	}
	return found
}

// A seed from someone else's report must give the same scenario on every machine.
func TestSeedDeterminesScenario(t *testing.T) {
	const want = "route=standalone disk=ample databases=shared logins=hashes login-bytes=500 login-ttl=86400 " +
		"cache=similar-ttl limit=default"
	if got := draw(8).String(); got != want {
		t.Errorf("seed 8 is %q, want %q", got, want)
	}
}

func TestDefaultSeedsDrawEveryValue(t *testing.T) {
	for _, trait := range traits {
		for _, value := range trait.values {
			if n := len(matching(t, trait.name+"="+value)); n < 3 {
				t.Errorf("only %d scenarios have %s=%s", n, trait.name, value)
			}
		}
	}
}

// Release 0.6.0 was worse than 0.5.0 on these kinds of sites. If a change of the traits loses one, add seeds.
func TestDefaultSeedsCoverPastRegressions(t *testing.T) {
	for _, conditions := range []string{
		"disk=tight keep=none",
		"disk=tight keep=logins",
		"databases=separate finished=hashes limit=keys,bytes keep=none",
		"databases=shared cache=similar-ttl finished=none limit=keys,bytes keep=none",
		"route=proxies limiter=script disk=ample",
		"route=proxy delay=5ms queue=mixed,large disk=ample",
		"route=proxy logins=strings login-bytes=6000",
	} {
		if n := len(matching(t, conditions+" tls=none bots=none crowd=none")); n < 2 {
			t.Errorf("only %d scenarios have %s", n, conditions)
		}
	}
}

// A change to one of these eviction policies shows clearly only on some kinds of sites.
func TestDefaultSeedsCoverEvictionPolicies(t *testing.T) {
	for policy, conditions := range map[string]string{
		"frequent visitors outlast bots":        "bots=flood crowd=none keep=none",
		"TLS sessions keep their share":         "tls=sessions keep=none",
		"logins compete with a smaller cache":   "crowd=logins databases=shared cache=similar-ttl keep=none",
		"a cache stops growing on a tight disk": "disk=outgrown high-limit=keys",
	} {
		if n := len(matching(t, conditions)); n < 2 {
			t.Errorf("only %d scenarios show that %s", n, policy)
		}
	}
}

func TestScenariosMakeSense(t *testing.T) {
	for _, conditions := range []string{
		"route=standalone,leader,follower delay=5ms",
		"cache=none tags=sets",
		"cache=none limit=database",
		"queue=none finished=hashes",
		"queue=none keep=queue",
		"databases=shared limit=database",
		"databases=shared keep=queue",
		"disk=tight,full,outgrown limit=keys,bytes",
		"disk=outgrown limit=database",
		"disk=outgrown cache=none",
		"disk=outgrown keep=logins,queue",
		"limit=default,database tls=sessions",
		"limit=default,database bots=flood",
		"cache=none crowd=logins",
		"finished=hashes bots=flood",
		"finished=hashes crowd=logins",
		"disk=tight login-bytes=500",
	} {
		for _, s := range matching(t, conditions) {
			t.Errorf("seed %d has %s", s.seed, conditions)
		}
	}
}

func TestPackageCommentExplainsEveryName(t *testing.T) {
	comment, err := os.ReadFile("doc.go")
	testutil.OK(t, err)
	var names []string
	for _, trait := range traits {
		names = slices.Concat(names, []string{trait.name}, trait.values)
	}
	for _, o := range outcomes {
		names = append(names, o.name)
	}
	for _, name := range names {
		if !strings.Contains(string(comment), `"`+name+`"`) {
			t.Errorf("doc.go does not mention %q", name)
		}
	}
}
