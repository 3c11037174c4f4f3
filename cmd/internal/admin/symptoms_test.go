package admin

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/raftstore"
)

func TestFailuresAreRemembered(t *testing.T) {
	for name, c := range map[string]struct {
		rate, failed, refused float64 // per second
		seconds, want         int
	}{
		"an outage":                    {rate: 100, failed: 100, seconds: 1, want: 1},
		"an outage of a quiet site":    {rate: 0.2, failed: 0.2, seconds: 30, want: 1},
		"a single failure":             {rate: 0.2, failed: 0.2, seconds: 5},
		"rare failures of a busy site": {rate: 1000, failed: 5, seconds: 30},
		"refusals":                     {rate: 100, failed: 100, refused: 100, seconds: 30},
	} {
		synctest.Test(t, func(t *testing.T) {
			tracker := symptom.NewTracker()
			load := loadstats.Recent{Requests: loadstats.Requests{Rate: c.rate, Failed: c.failed}, Refused: c.refused}
			var recorder FailureRecorder
			for range c.seconds {
				recorder.Record(tracker, &load)
				synctest.Sleep(time.Second)
			}
			synctest.Sleep(symptom.Window - time.Minute)
			if got := tracker.List(); len(got) != c.want {
				t.Errorf("%s: the symptoms are %q", name, got)
			}
			synctest.Sleep(time.Minute)
			if got := tracker.List(); len(got) != 0 {
				t.Errorf("%s: the symptoms %q remain", name, got)
			}
		})
	}
}

func TestOutageIsNotBlamedOnAProxysList(t *testing.T) {
	last := raftstore.Member{Name: "n1", Role: raftstore.RoleLeader}
	last.Recent = NewRecent(&loadstats.Recent{Warnings: map[string][]string{symptom.KindLastServer: {"update it"}}})
	up, down := raftstore.Member{Role: raftstore.RoleFollower}, raftstore.Member{Role: raftstore.RoleUnreachable}
	notReady := raftstore.Member{Role: raftstore.RoleFollower, Reason: "it is catching up"}
	for name, c := range map[string]struct {
		others []raftstore.Member
		want   int
	}{
		"another node serves": {[]raftstore.Member{up, down}, 1},
		"the only member":     {nil, 1},
		"the others are down": {[]raftstore.Member{down, down}, 0},
		"one has returned":    {[]raftstore.Member{notReady, down}, 0},
	} {
		if got := clientProblems(raftstore.Status{}, append(c.others, last)); len(got) != c.want {
			t.Errorf("%s: got the warnings %v, want %d", name, got, c.want)
		}
	}
}
