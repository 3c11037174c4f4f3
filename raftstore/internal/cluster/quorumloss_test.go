package cluster

import (
	"testing"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// TestReplaced checks when a node concludes that an operator has rebuilt the cluster from other nodes' data and left
// this node out. The node must believe such a report only from a node that has the name of a member.
func TestReplaced(t *testing.T) {
	t.Parallel()
	all := probe.Results{{Member: raftnode.Member{ID: "n1/00000001"}}, {Member: raftnode.Member{ID: "n2/00000002"}}}
	for what, c := range map[string]struct {
		by   probe.Hello
		want bool
	}{
		"no response":             {probe.Hello{}, false},
		"a recovered member":      {probe.Hello{ID: "n2/0000000f", Replaced: []serverid.ID{"n1/00000001"}}, true},
		"it has replaced another": {probe.Hello{ID: "n2/0000000f", Replaced: []serverid.ID{"n3/00000003"}}, false},
		"it never was a member":   {probe.Hello{ID: "n4/0000000f", Replaced: []serverid.ID{"n1/00000001"}}, false},
	} {
		if got := replaced("n1/00000001", all, &c.by); got != c.want {
			t.Errorf("%s: got %v, want %v", what, got, c.want)
		}
	}
}
