//go:build linux && amd64

package diskerrors

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
)

// A configuration holds the settings of the nodes.
type configuration struct {
	name, raftLog string
	isSealed      bool
}

var configurations = []configuration{{"bolt", "bolt", false}, {"wal", "wal", false}, {"seal", "bolt", true}}

// A scenario is an activity in a configuration.
type scenario struct {
	configuration
	activity *activity
}

func (s scenario) String() string { return s.name + ":" + s.activity.name }

// matches reports whether item is the name of s, of its configuration or of its activity.
func (s scenario) matches(item string) bool {
	return item == s.String() || item == s.name || item == s.activity.name
}

func allScenarios() (all []scenario) {
	for _, a := range activities {
		for _, c := range configurations {
			if slices.Contains(a.in, c.name) {
				all = append(all, scenario{c, a})
			}
		}
	}
	return all
}

// selectScenarios returns the scenarios in list, whose items are separated by commas or spaces. An item has the form
// CONFIGURATION, ACTIVITY or CONFIGURATION:ACTIVITY. An empty list selects everything.
func selectScenarios(list string) ([]scenario, error) {
	items, all := strings.Fields(strings.ReplaceAll(list, ",", " ")), allScenarios()
	for _, item := range items {
		if !slices.ContainsFunc(all, func(s scenario) bool { return s.matches(item) }) {
			return nil, fmt.Errorf("%q is not CONFIGURATION, ACTIVITY or CONFIGURATION:ACTIVITY. These exist: %v",
				item, all)
		}
	}
	return slices.DeleteFunc(all, func(s scenario) bool {
		return len(items) > 0 && !slices.ContainsFunc(items, s.matches)
	}), nil
}

// A testCase is a scenario with one fault. Without a fault, it is the scenario's control.
type testCase struct {
	scenario
	fault syscallfault.Fault
}

func (c testCase) hasFault() bool { return c.fault != syscallfault.Fault{} }

// String returns c in the form that parseCase reads, such as "wal:purge fsync n1/wal 1 EIO once".
func (c testCase) String() string {
	if !c.hasFault() {
		return c.scenario.String()
	}
	return fmt.Sprint(c.scenario, " ", c.fault)
}

func parseCase(text string) (c testCase, err error) {
	name, fault, hasFault := strings.Cut(text, " ")
	all := allScenarios()
	i := slices.IndexFunc(all, func(s scenario) bool { return s.String() == name })
	if i < 0 {
		return c, fmt.Errorf("a case starts with CONFIGURATION:ACTIVITY, not with %q. These exist: %v", name, all)
	}
	c.scenario = all[i]
	if hasFault {
		c.fault, err = syscallfault.ParseFault(fault)
	}
	return c, err
}

// structuralCalls are the calls that sync, rename, truncate, create, remove or allocate.
var structuralCalls = []syscallfault.Call{syscallfault.Fsync, syscallfault.Fdatasync, syscallfault.Rename,
	syscallfault.Ftruncate, syscallfault.Create, syscallfault.Mkdir, syscallfault.Unlink, syscallfault.Fallocate}

// isRequired reports whether c runs with every sample and seed. All other cases are optional.
func (c testCase) isRequired() bool {
	f := c.fault
	switch {
	case slices.Contains(structuralCalls, f.Call):
		return true
	case f.Mode == syscallfault.Short:
		return f.N == 1 && f.Errno == syscall.ENOSPC
	}
	return f.Mode == syscallfault.Once && slices.Contains(c.activity.failsEach, f.Call)
}

// plan returns the required cases for the given calls of s, and about sample percent of the optional cases.
//
// The sample is stratified: the first few calls of each kind on each file are likelier than the rest of a long run of
// reads or writes.
func plan(s scenario, calls []syscallfault.Point, sample int, random *rand.Rand) (cases []testCase) {
	const shortRun = 8
	for _, point := range calls {
		percent := float64(sample)
		if sample < 100 && point.N > shortRun {
			percent *= shortRun / float64(point.N)
		}
		for _, fault := range point.Faults() {
			if c := (testCase{s, fault}); c.isRequired() || 100*random.Float64() < percent {
				cases = append(cases, c)
			}
		}
	}
	return cases
}

func TestSelectScenarios(t *testing.T) {
	selected, err := selectScenarios("wal:purge, join,seal:add-ring")
	testutil.OK(t, err)
	if got, want := fmt.Sprint(selected), "[wal:purge bolt:join wal:join seal:add-ring]"; got != want {
		t.Errorf("selected %s, want %s", got, want)
	}
	if all, err := selectScenarios(""); err != nil || len(all) != len(allScenarios()) {
		t.Errorf("an empty list selects %d scenarios, %v", len(all), err)
	}
	if _, err := selectScenarios("bolt:add-ring"); err == nil {
		t.Error("an activity of another configuration is accepted")
	}
}

func TestPlan(t *testing.T) {
	restart, err := parseCase("bolt:restart")
	testutil.OK(t, err)
	calls := []syscallfault.Point{{Call: "pread", File: "f", N: 99}, {Call: "pwrite", File: "f", N: 1},
		{Call: "pwrite", File: "f", N: 99}, {Call: "unlink", File: "f", N: 99}, {Call: "close", File: "f", N: 1}}
	random := rand.New(rand.NewPCG(1, 0))
	want := "[bolt:restart pread f 99 EIO once bolt:restart pwrite f 1 ENOSPC short " +
		"bolt:restart unlink f 99 EIO once bolt:restart unlink f 99 EIO lasting]"
	if got := fmt.Sprint(plan(restart.scenario, calls, 0, random)); got != want {
		t.Errorf("the required cases are %s, want %s", got, want)
	}
	all := plan(restart.scenario, calls, 100, random)
	if len(all) != 18 {
		t.Errorf("a sample of 100 %% has %d cases, want 18", len(all))
	}
	for _, c := range all {
		if parsed, err := parseCase(c.String()); err != nil || parsed != c {
			t.Errorf("%q is read as %q, %v", c, parsed, err)
		}
	}
	for _, text := range []string{"restart", "bolt:restart fsync", "bolt:restart fsync f 0 EIO once",
		"bolt:restart pread f 1 ENOSPC once", "bolt:restart fsync f 1 EIO short",
		"bolt:restart fsync f 1 EIO once more"} {
		if _, err := parseCase(text); err == nil {
			t.Errorf("the case %q is accepted", text)
		}
	}
}
