package cluster

import (
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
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

// TestProposeKeepsPromise checks that a node keeps a promise that it has given to another founder since it decided to
// propose. Without the promise, a restart would discard the Raft log of a voter.
func TestProposeKeepsPromise(t *testing.T) {
	t.Parallel()
	const founder serverid.ID = "n1/00000001"
	for name, v := range map[string]listSurvey{
		"the survey found the founder":  {fresh: []listedNode{{Hello: probe.Hello{ID: founder}}}},
		"the survey missed the founder": {},
	} {
		t.Run(name, func(t *testing.T) {
			dir, err := datadir.Open(t.TempDir())
			testutil.OK(t, err)
			defer dir.Close()
			testutil.OK(t, dir.Load("n2"))
			testutil.OK(t, dir.Change(func(id *datadir.Identity) { id.Founder = founder }))
			b := bootstrapper{&Member{Options: &Options{Replica: &replica.Replica{ID: dir.Identity().ID()}, Dir: dir,
				Name: "n2", Cluster: make([]Listed, 3)}}}
			done, err := b.propose(&v)
			if got := dir.Identity().Founder; done || err != nil || got != founder {
				t.Errorf("propose = %v, %v, and the node follows %q; want it to follow %q", done, err, got, founder)
			}
		})
	}
}
