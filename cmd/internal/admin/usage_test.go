package admin

import (
	"encoding/json"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

func TestUsageHasTheLimitOfTheDisks(t *testing.T) {
	s := raftstore.Status{Sessions: 10, Records: 7, Limit: 20, Bytes: 400, MaxBytes: 1000}
	members := healthyMembers()
	members[0].DiskLimit = 500
	want := Usage{Keys: 7, TLSSessions: 3, MaxItems: 20, Bytes: 400, MaxBytes: 500}
	if got := *Summarize(s, members).Usage; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// TestUsageInMemory checks that an in-memory server does not report its keys as TLS sessions.
func TestUsageInMemory(t *testing.T) {
	m := store.NewMemory(2)
	defer m.Close()
	for _, key := range []string{"a", "b", "c"} {
		_, err := m.Put(t.Context(), []byte(key), wire.Record{Value: []byte("data")}, wire.Condition{})
		testutil.OK(t, err)
	}
	node := Memory{Limit: 2, Sessions: m.Len, Records: m}
	o := Summarize(node.Status(), nil)
	if want := (Usage{Keys: 2, MaxItems: 2, Bytes: 10}); *o.Usage != want || o.Members[0].Records != 2 {
		t.Errorf("got %+v and a member with %d keys, want %+v", *o.Usage, o.Members[0].Records, want)
	}
	if got := sampleStore(node, nil).evicted; got != 1 {
		t.Errorf("got %v evictions, want 1", got)
	}
}

// An evictingNode is a fakeNode that counts evictions.
type evictingNode struct {
	fakeNode
	evicted uint64
}

func (n *evictingNode) Dropped() (expired, evicted uint64) { return 0, n.evicted }

// TestStoreHistory checks that neither a node that catches up nor a counter that starts again causes a false peak.
func TestStoreHistory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var r recorder
		for keys, step := range []struct {
			evicted, refused uint64
			reason           string
		}{{100, 50, ""}, {110, 55, ""}, {500, 55, "it is catching up"}, {900, 55, ""}, {900, 0, ""}} {
			node := &evictingNode{evicted: step.evicted}
			node.status = raftstore.Status{Sessions: 9, Records: keys, Reason: step.reason,
				Databases: &raftstore.Databases{{Refused: step.refused}}}
			r.add(clusterSample{store: sampleStore(node, nil)})
			synctest.Sleep(historyStep)
		}
		for name, want := range map[string]string{
			"keys":                      "[0,1,null,3,4]",
			"tls_sessions":              "[9,8,null,6,5]",
			"evictions_per_second":      "[null,2,null,null,0]",
			"refused_writes_per_second": "[null,1,null,null,0]",
		} {
			got, err := json.Marshal(r.history().Store[name])
			testutil.OK(t, err)
			if string(got) != want {
				t.Errorf("%s: got %s, want %s", name, got, want)
			}
		}
	})
}

// TestFollowerChartsTheLeadersRefusals follows the refusals for lack of memory through a restart and a new leader.
func TestFollowerChartsTheLeadersRefusals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const down = -1
		member := func(name string, refused int) raftstore.Member {
			if refused == down {
				return raftstore.Member{Name: name, Role: raftstore.RoleUnreachable}
			}
			return raftstore.Member{Name: name, Process: raftstore.Process{KeyMemoryRefused: uint64(refused)}}
		}
		node := &fakeNode{}
		s := &Server{node: node}
		for _, refused := range [][2]int{{1000, 0}, {1050, 0}, {down, 10}, {1050, 20}, {0, 25}} {
			node.members = []raftstore.Member{member("n1", refused[0]), member("n2", refused[1]), member("n3", 0)}
			s.recorder.add(s.sample(t.Context()))
			synctest.Sleep(historyStep)
		}
		got, err := json.Marshal(s.recorder.history().Store["refused_writes_per_second"])
		testutil.OK(t, err)
		if want := "[null,10,2,2,1]"; string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}
