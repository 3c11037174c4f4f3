package admin

import (
	"testing"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/monitoring/symptom"
)

func TestWarningsAboutClientsAreInTheTable(t *testing.T) {
	previous := -1
	for _, name := range symptom.Kinds {
		k, position := kindOf(loadstats.Problem{Kind: name})
		if k.failsCheck || position <= previous {
			t.Errorf("%s is missing, fails the check, or is out of order", name)
		}
		previous = position
	}
}

func TestKindOfALaterVersion(t *testing.T) {
	serious, mild := impairment("", "later", ""), warning("", "later", "")
	if !FailsCheck(serious) || FailsCheck(mild) {
		t.Error("an unknown kind must fail the check unless it is a warning")
	}
	for _, k := range kinds {
		if rank(serious) <= rank(impairment("", k.name, "")) || rank(serious) >= rank(warning("", k.name, "")) {
			t.Errorf("an unknown kind must come after a problem of the kind %s, but before such a warning", k.name)
		}
	}
}
