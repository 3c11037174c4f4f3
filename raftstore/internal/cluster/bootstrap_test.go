package cluster

import (
	"testing"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// TestHasStarted checks that a newly bootstrapped cluster counts as started only if one of its initial voters reports
// being a member. The other voters must then keep their server IDs, or the remaining listed nodes could bootstrap a
// second cluster.
func TestHasStarted(t *testing.T) {
	t.Parallel()
	voters := []raftnode.Member{{ID: "n1/00000001"}, {ID: "n2/00000002"}, {ID: "n5/00000005"}}
	for name, c := range map[string]struct {
		has  probe.Hello
		want bool
	}{
		"a voter waits as well":        {probe.Hello{ID: "n2/00000002", Phase: datadir.PhaseNew}, false},
		"a voter is a member":          {probe.Hello{ID: "n2/00000002", Phase: datadir.PhaseMember}, true},
		"it is a member of another":    {probe.Hello{ID: "n2/0000000f", Phase: datadir.PhaseMember}, false},
		"it was not one of the voters": {probe.Hello{ID: "n3/00000003", Phase: datadir.PhaseMember}, false},
	} {
		v := listSurvey{responded: []listedNode{{Hello: c.has}}}
		if got := v.hasStarted(voters); got != c.want {
			t.Errorf("%s: hasStarted = %v, want %v", name, got, c.want)
		}
	}
}
