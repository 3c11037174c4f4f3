package admin

import (
	"fmt"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

func TestRestartedNodeReportsWhatTheOthersRemember(t *testing.T) {
	own := raftstore.Databases{{DB: 1}, {DB: 2}, {DB: 3, Limit: raftstore.Limit{MaxKeys: 20}}}
	theirs := raftstore.Databases{{DB: 1, Evicting: "lost"}, {DB: 2, Refusing: "refused"},
		{DB: 3, Limit: raftstore.Limit{MaxKeys: 10}, Refusing: "outdated"}, {DB: 4, Evicting: "unknown"}}
	o := Summarize(raftstore.Status{Node: "n1", Databases: &own}, []raftstore.Member{
		{Name: "n1", Role: raftstore.RoleFollower, Voter: true, Databases: &own},
		{Name: "n2", Role: raftstore.RoleLeader, Voter: true, Databases: &theirs},
		{Name: "n3", Role: raftstore.RoleFollower, Voter: true}})
	var reasons []string
	for _, d := range o.Databases {
		reasons = append(reasons, d.Evicting+d.Refusing)
	}
	if got := fmt.Sprintf("%q", reasons); got != `["lost" "refused" ""]` || len(o.Problems) != 2 {
		t.Errorf("the reasons are %s, and the problems %+v", got, o.Problems)
	}
}

func TestOutageIsNotReportedAsAShareOfFailures(t *testing.T) {
	for role, want := range map[raftstore.Role]bool{raftstore.RoleLeader: true, raftstore.RoleCandidate: false} {
		failing := raftstore.Process{Recent: &raftstore.Recent{}}
		Stats(failing.Recent).Rate, Stats(failing.Recent).Failed = 10, 2
		o := Summarize(raftstore.Status{Node: "n1"}, []raftstore.Member{{Name: "n1", Role: role, Voter: true,
			Process: failing}})
		if got := slices.ContainsFunc(o.Problems, func(p loadstats.Problem) bool {
			return p.Kind == kindFailures
		}); got != want {
			t.Errorf("%s: the problems are %+v", role, o.Problems)
		}
	}
}
