package memberhealth

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

func TestTightWithoutAQuorumWithRoom(t *testing.T) {
	// Each letter is a voter, starting with this node: it is tight, has room, or is silent.
	for voters, want := range map[string]bool{
		"t": true, "ttr": true, "rtt": true, "rts": true,
		"r": false, "trr": false, "rtr": false, "rss": false,
	} {
		m, members, now := New(), makeMembers(len(voters)), time.Now()
		m.SetTight(voters[0] == 't')
		for i := 1; i < len(voters); i++ {
			if voters[i] != 's' {
				sent := Fitness{Tight: voters[i] == 't'}.Append(nil)
				m.Record(members[i].ID, logtime.Moment{At: now}, State{Fitness: ParseFitness(sent)})
			}
		}
		if got := m.Tight(members[0].ID, members, now); got != want {
			t.Errorf("%s: Tight returned %v, want %v", voters, got, want)
		}
	}
}
