package memberhealth

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// at returns the state of a node with the given round trip and disk latency, in milliseconds.
func at(roundTrip, write time.Duration) State {
	return State{Write: write * time.Millisecond, Fitness: Fitness{RoundTrip: roundTrip * time.Millisecond}}
}

func damaged(s State) State  { s.Damaged = true; return s }
func wrongKey(s State) State { s.WrongKey = true; return s }

// poll simulates polls by n1 in a cluster whose nodes have the given states, and returns n1's choice of a successor.
func poll(m *Members, times int, leader serverid.ID, states ...State) serverid.ID {
	members, now := makeMembers(len(states)), time.Now()
	m.SetDamaged(states[0].Damaged)
	m.RecordWriteLatency(states[0].Write, 100*time.Millisecond, now.Add(-degradedGracePeriod))
	for range times {
		for i, other := range members[1:len(states)] {
			m.Record(other.ID, logtime.Moment{At: now}, states[i+1])
			m.RecordRoundTrip(other.ID, states[0].RoundTrip)
		}
		m.EndPoll("n1/1", leader, members, now)
	}
	to, _ := m.Successor("n1/1", members, now)
	return to
}

func TestSuccessor(t *testing.T) {
	for name, c := range map[string]struct {
		n1, n2, n3 State
		want       serverid.ID
	}{
		"far leader":                {at(80, 1), at(2, 9), at(3, 1), "n3/1"},
		"all far":                   {at(80, 1), at(60, 1), at(40, 1), ""},
		"all near":                  {at(9, 1), at(1, 1), at(1, 1), ""},
		"near but slow disks":       {at(80, 1), at(2, 90), at(2, 90), ""},
		"fast disk but far":         {at(2, 50), at(2, 50), at(80, 1), ""},
		"followers of 0.5.0":        {at(80, 9), at(0, 1), at(0, 1), ""},
		"slow disk beside 0.5.0":    {at(80, 90), at(0, 1), at(0, 2), "n2/1"},
		"near but unfit":            {at(80, 1), damaged(at(2, 1)), wrongKey(at(2, 1)), ""},
		"damaged leader":            {damaged(at(2, 1)), damaged(at(2, 1)), at(80, 90), "n3/1"},
		"damaged leader and others": {damaged(at(2, 9)), damaged(at(2, 1)), damaged(at(2, 1)), ""},
	} {
		if got := poll(New(), nearerPolls, "n1/1", c.n1, c.n2, c.n3); got != c.want {
			t.Errorf("%s: the successor is %q, want %q", name, got, c.want)
		}
	}
}

func TestFarWarning(t *testing.T) {
	for name, c := range map[string]struct {
		own, others State
		want        string
	}{
		"far":                    {at(80, 1), at(2, 1), "a round trip to a quorum takes 80ms, and 2ms from n2"},
		"near":                   {at(9, 1), at(1, 1), ""},
		"the others are slow":    {at(80, 1), at(2, 90), ""},
		"the others are damaged": {at(80, 1), damaged(at(2, 1)), ""},
		"no quorum":              {at(noQuorum/time.Millisecond, 1), at(2, 1), ""},
	} {
		m := New()
		poll(m, filterPolls-1, "n2/1", c.own, c.others, c.others)
		if got := m.FarWarning("n1/1", makeMembers(3), time.Now()); got != "" {
			t.Errorf("%s: the warning is %q after too few polls", name, got)
		}
		poll(m, 1, "n2/1", c.own, c.others, c.others)
		if got := m.FarWarning("n1/1", makeMembers(3), time.Now()); got != c.want {
			t.Errorf("%s: the warning is %q, want %q", name, got, c.want)
		}
	}
}

func TestOneFastPollKeepsTheLeader(t *testing.T) {
	m, near, far := New(), at(2, 1), at(80, 1)
	for range 3 {
		if to := poll(m, nearerPolls-1, "n1/1", far, near, near) + poll(m, 1, "n1/1", near, near, near); to != "" {
			t.Fatalf("the successor is %s", to)
		}
	}
}

func TestDelayedPollsAreIgnored(t *testing.T) {
	m, near, far := New(), at(2, 1), at(80, 1)
	poll(m, 1, "n2/1", near, near, near)
	poll(m, filterPolls-1, "n2/1", far, near, near)
	if got := m.State().RoundTrip; got != near.RoundTrip {
		t.Errorf("the node reports %v", got)
	}
}

func TestFormerLeaderRemembersItsRoundTrip(t *testing.T) {
	m, near, far := New(), at(2, 1), at(80, 1)
	poll(m, nearerPolls, "n1/1", far, near, near)
	for _, successor := range []State{far, near} {
		poll(m, nearerPolls, "n2/1", near, successor, near)
		if got := m.State().RoundTrip; got != successor.RoundTrip {
			t.Errorf("beside a leader with a round trip of %v, the node reports %v", successor.RoundTrip, got)
		}
	}
}

func TestStallDetector(t *testing.T) {
	d, now := StallDetector{Patience: time.Second}, time.Now()
	observe := func(after time.Duration, term, last, commit uint64, want bool) {
		t.Helper()
		if now = now.Add(after * time.Millisecond); d.Observe(term, last, commit, now) != want {
			t.Errorf("stalled = %v", !want)
		}
	}
	wantLimit := func(rival, want time.Duration) {
		t.Helper()
		if got := d.TimeLimit(rival); got != want {
			t.Errorf("TimeLimit(%v) = %v, want %v", rival, got, want)
		}
	}
	observe(0, 2, 5, 5, false)
	observe(9000, 2, 6, 5, false) // Idle time does not count.
	observe(400, 2, 7, 6, false)
	observe(500, 2, 8, 6, true)
	observe(500, 2, 8, 8, true)
	observe(500, 2, 9, 8, false)
	wantLimit(time.Second, linkHandicap*time.Second)
	d.RecordYield()
	observe(9000, 4, 10, 8, false) // Neither does the time as a follower.
	observe(2000, 4, 10, 8, true)
	wantLimit(0, 2*time.Second)
	observe(60_000, 4, 10, 10, false)
	wantLimit(0, time.Second)
}
