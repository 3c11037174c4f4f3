package memberhealth

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// TestLeadershipComesToRest combines all of Successor's reasons to yield at random, and checks that leadership moves at
// most twice while the nodes' disks and distances stay the same.
func TestLeadershipComesToRest(t *testing.T) {
	moved := 0
	for seed := range uint64(400) {
		rng := rand.New(rand.NewPCG(seed, 0))
		states := make([]State, 3+rng.IntN(3))
		for i := range states {
			states[i] = at(1<<rng.IntN(9), 3<<rng.IntN(8))
			states[i].Damaged = rng.IntN(8) == 0
			states[i].WrongKey = rng.IntN(8) == 0
			states[i].Low = rng.IntN(8) == 0
		}
		leaders := leadersOf(states)
		if len(leaders) > 3 {
			t.Errorf("seed %d: the leaders are %v, of the nodes %+v", seed, leaders, states)
		}
		if len(leaders) > 1 {
			moved++
		}
	}
	if moved < 100 {
		t.Errorf("leadership has moved in only %d clusters", moved)
	}
}

// TestLeaderYieldsToTheBestVoter uses nodes of which each has a reason to yield only to the next: a faster disk, then a
// shorter round trip, and then a faster disk again.
func TestLeaderYieldsToTheBestVoter(t *testing.T) {
	leaders := leadersOf([]State{at(256, 48), at(256, 3), at(1, 192), at(128, 48)})
	if !slices.Equal(leaders, []int{0, 3}) {
		t.Errorf("the leaders are %v", leaders)
	}
}

// leadersOf simulates a cluster whose nodes have the given states, and poll each other once per second. It returns the
// indexes of the successive leaders, beginning with 0.
func leadersOf(states []State) []int {
	members := makeMembers(len(states))[:len(states)]
	nodes := make([]*Members, len(states))
	for i := range nodes {
		nodes[i] = New()
	}
	leaders := []int{0}
	now := time.Now()
	for second := range 200 {
		now = now.Add(time.Second)
		if second == 100 { // Skip to when the former leaders have forgotten why they yielded.
			now = now.Add(yieldMemory)
		}
		leader := leaders[len(leaders)-1]
		for i, node := range nodes {
			measure(node, states[i], now)
		}
		for i, node := range nodes {
			for j, other := range nodes {
				node.Record(members[j].ID, logtime.Moment{At: now}, other.State())
				node.RecordRoundTrip(members[j].ID, states[i].RoundTrip)
			}
			node.EndPoll(members[i].ID, members[leader].ID, members, now)
		}
		if to, _ := nodes[leader].Successor(members[leader].ID, members, now); to != "" {
			nodes[leader].RecordTransfer(now)
			leaders = append(leaders, slices.IndexFunc(members, func(m raftnode.Member) bool { return m.ID == to }))
		}
	}
	return leaders
}

// measure records in m that the node's own files and disk have the state s.
func measure(m *Members, s State, now time.Time) {
	const reserve = 100
	free := int64(10 * reserve)
	if s.Low {
		free = 0
	}
	m.RecordSpace(free, reserve, 0, 0, now)
	m.RecordWriteLatency(s.Write, 100*time.Millisecond, now)
	m.SetDamaged(s.Damaged)
	m.SetWrongKey(s.WrongKey)
}
