package cluster

import (
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// leaderNamed returns the response of a node that leads its own cluster. A node sends no facts to a member.
func leaderNamed(name string, facts *probe.JoinFacts) (h probed) {
	h.ID, h.Phase, h.JoinFacts = serverid.New(name, "00000001"), datadir.PhaseMember, facts
	h.Leader.ID = h.ID
	return h
}

func TestChooseJoinTarget(t *testing.T) {
	empty := leaderNamed("a", &probe.JoinFacts{})
	granting := leaderNamed("b", &probe.JoinFacts{HasGrant: true})
	alsoGranting := leaderNamed("c", &probe.JoinFacts{HasGrant: true})
	withData := leaderNamed("d", &probe.JoinFacts{HasData: true})
	oldMember := leaderNamed("e", &probe.JoinFacts{HasCompany: true, HasData: true})
	oldMember.Leader.ID = ""
	recovered := leaderNamed("f", &probe.JoinFacts{HasData: true})
	recovered.Replaced = []serverid.ID{oldMember.ID}
	for name, c := range map[string]struct {
		other, want probed
		ownGrant    time.Time // ownGrant is when the choosing node has granted a join. The zero time is long expired.
	}{
		"grants before names":                     {other: empty, want: granting},
		"names among nodes with grants":           {other: alsoGranting, want: granting},
		"names if this node has grants":           {other: granting, want: empty, ownGrant: time.Now()},
		"data before grants":                      {other: granting, want: withData},
		"this node's cluster before data":         {other: withData, want: leaderNamed("g", nil)},
		"a recovered node before its old cluster": {other: oldMember, want: recovered},
	} {
		m := &Member{Options: &Options{Replica: &replica.Replica{ID: "z/00000001"}}, admission: &admission{}}
		testutil.OK(t, m.admission.grants.give("y", c.ownGrant))
		chosen, _ := m.chooseJoinTarget([]probed{c.other, c.want})
		if len(chosen) != 1 || chosen[0].ID != c.want.ID {
			t.Errorf("%s: got %+v, want only %s", name, chosen, c.want.ID)
		}
	}
}

// TestNodeWithoutStandingMayHaveData checks that a node which does not report its facts is not taken for empty.
// Otherwise "join -discard" would refuse to join its cluster.
func TestNodeWithoutStandingMayHaveData(t *testing.T) {
	for facts, want := range map[*probe.JoinFacts]bool{nil: true, {HasData: true}: true, {}: false} {
		if got := leaderNamed("a", facts).mayHaveData(); got != want {
			t.Errorf("%+v: got %t, want %t", facts, got, want)
		}
	}
}
