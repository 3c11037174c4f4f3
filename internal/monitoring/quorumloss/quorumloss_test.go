package quorumloss

import "testing"

// TestMajorityLoss checks the cases in which Detect reports that a quorum is permanently lost. The text must not
// include recovery commands, because callers add those.
func TestMajorityLoss(t *testing.T) {
	lost := func(name string) Member {
		return Member{Name: name, Voter: true, IsUnreachable: true, IsReplaced: true}
	}
	members := []Member{{Name: "n1", Voter: true, Sessions: 8, LastIndex: 40}, lost("n2"), lost("n3")}
	const want = "n2 and n3 have lost their directories, and with that a majority of the votes: no leader can be " +
		"elected again. n1 has the sessions (8, up to log entry 40)"
	if got := Detect(members); got == nil || got.String() != want {
		t.Errorf("got %v, want %s", got, want)
	}
	if got := Detect(members[:2]); got == nil {
		t.Error("losing one of two voters was not reported as a lost majority")
	}
	if got := Detect([]Member{members[0], members[1], {Name: "n3", Voter: true}}); got != nil {
		t.Errorf("losing one of three voters was reported as a lost majority: %v", got)
	}
}
