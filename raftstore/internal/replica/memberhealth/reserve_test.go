package memberhealth

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

func TestHasHalfReserve(t *testing.T) {
	const reserve = 1000
	voters := []raftnode.Member{{ID: "n1/1", Voter: true}, {ID: "n2/1", Voter: true}, {ID: "n3/1", Voter: true}}
	for name, tc := range map[string]struct {
		leader, follower int64 // the free space; the second follower is down
		want             bool
	}{
		"both have half":             {500, 500, true},
		"only the follower is low":   {5000, 500, true},
		"only the leader is low":     {500, 5000, true},
		"the leader is below half":   {499, 5000, false},
		"the follower is below half": {5000, 499, false},
	} {
		now := time.Now()
		leader, follower := New(), New()
		leader.RecordSpace(tc.leader, reserve, 0, 0, now)
		follower.RecordSpace(tc.follower, reserve, 0, 0, now)
		report := ParseState(follower.State().Append(nil))
		report.Fitness = ParseFitness(follower.State().Fitness.Append(nil))
		leader.Record("n2/1", logtime.Moment{At: now}, report)
		if got := leader.HasHalfReserve("n1/1", voters, now); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
	m := New()
	m.Record("n2/1", logtime.Moment{At: time.Now()}, State{})
	m.Record("n3/1", logtime.Moment{At: time.Now()}, State{})
	if m.RecordSpace(499, reserve, 0, 0, time.Now()); m.HasHalfReserve("n1/1", voters, time.Now()) {
		t.Error("a quorum of followers makes up for the leader's disk")
	}
}
