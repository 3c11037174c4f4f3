package divergence

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// members returns the members n1, n2 and so on, one for each letter of roles: v is a voter, and n is a nonvoter. In all
// tests, n1 is the node that decides.
func members(roles string) (all []raftnode.Member) {
	for i, role := range roles {
		all = append(all, raftnode.Member{ID: serverid.ID(fmt.Sprint("n", i+1)), Voter: role == 'v'})
	}
	return all
}

func TestDecideByLogs(t *testing.T) {
	// This node is in term 5 and has applied entry 100. These are the statuses of other members.
	const (
		down        = ""
		leader      = `{"role":"leader","term":5,"last_term":5,"last_index":100}`
		shortLeader = `{"role":"leader","term":5,"last_term":5,"last_index":99}`
		justElected = `{"role":"leader","term":5,"last_term":4,"last_index":99}`
		oldLeader   = `{"role":"leader","term":4,"last_term":4,"last_index":99}`
		accepts     = `{"role":"follower","term":5,"last_term":5,"last_index":99}`
		lags        = `{"role":"follower","term":5,"last_term":4,"last_index":90}`
		refuses     = `{"role":"follower","term":5,"last_term":5,"last_index":120,"conflict_term":5}`
		refusedOnce = `{"role":"follower","term":5,"last_term":5,"last_index":99,"conflict_term":4}`
		movedOn     = `{"role":"follower","term":6,"last_term":5,"last_index":99,"conflict_term":5}`
		malformed   = `{"role":"follower","term":5,"last_term":5,"last_index":"99"}`
	)
	const (
		lacks100 = "n1 has applied log entry 100, which the leader n2 does not have"
		lacks101 = "n1 has applied log entry 101, which the leader n2 does not have"
		goneOn   = ", and a majority (n2, n3) has gone on without it (" + rollbackHint + ")"
		refused  = "it leads term 5, but its Raft log lacks entries that n2, n3 have applied (" + rollbackHint + ")"
	)
	conflict := func(leader serverid.ID, term uint64, persistent bool) ownLog {
		return ownLog{conflict: &raftnode.Conflict{Leader: leader, Term: term, Applied: 101, Persistent: persistent}}
	}
	leading, again := ownLog{leads: true}, ownLog{shortTerm: 5}
	goOn, suspect := logDecision{}, logDecision{shortTerm: 5}
	report, stop := logDecision{5, lacks100, ""}, logDecision{5, lacks100, lacks100 + goneOn}
	for _, c := range []struct {
		name   string
		own    ownLog
		roles  string
		others []string // the statuses of n2, n3 and so on
		want   logDecision
	}{
		{"the leader has every applied entry", again, "vvv", []string{leader, accepts}, goOn},
		{"no leader responds", again, "vvv", []string{accepts, accepts}, goOn},
		{"the leader has no entry of its term yet", again, "vvv", []string{justElected, accepts}, goOn},
		{"the leader is of an older term", again, "vvv", []string{oldLeader, accepts}, goOn},
		{"short log, first check", ownLog{}, "vvv", []string{shortLeader, accepts}, suspect},
		{"short log, first check in this term", ownLog{shortTerm: 4}, "vvv", []string{shortLeader, accepts}, suspect},
		{"short log that a majority accepts", again, "vvv", []string{shortLeader, accepts}, stop},
		{"short log, third node refused an older leader", again, "vvv", []string{shortLeader, refusedOnce}, stop},
		{"short log, third node is down", again, "vvv", []string{shortLeader, down}, report},
		{"short log, third node lags", again, "vvv", []string{shortLeader, lags}, report},
		{"short log, third node refuses", again, "vvv", []string{shortLeader, refuses}, report},
		{"short log, third node is unreadable", again, "vvv", []string{shortLeader, malformed}, report},
		{"short log, third node is a nonvoter", again, "vvn", []string{shortLeader, accepts}, report},
		{"short log that half accept", again, "vvvv", []string{shortLeader, accepts, down}, report},

		{"conflict, a majority accepts", conflict("n2", 5, true), "vvv", []string{leader, accepts},
			logDecision{0, lacks101, lacks101 + goneOn}},
		{"conflict, no majority accepts", conflict("n2", 5, true), "vvv", []string{leader, refuses},
			logDecision{0, lacks101, ""}},
		{"brief conflict", conflict("n2", 5, false), "vvv", []string{leader, accepts}, goOn},
		{"conflict in another term", conflict("n2", 6, true), "vvv", []string{leader, accepts}, goOn},
		{"conflict with another leader", conflict("n3", 5, true), "vvv", []string{leader, accepts}, goOn},

		{"leader that a majority refuses", leading, "vvv", []string{refuses, refuses}, logDecision{reason: refused}},
		{"leader that a minority refuses", leading, "vvv", []string{refuses, down}, goOn},
		{"leader that half refuse", leading, "vvvv", []string{refuses, refuses, accepts}, goOn},
		{"leader that nonvoters refuse", leading, "vvnn", []string{accepts, refuses, refuses}, goOn},
		{"leader, refusal from a newer term", leading, "vvv", []string{refuses, movedOn}, goOn},
		{"follower of a leader that a majority refuses", ownLog{}, "vvvvv",
			[]string{leader, refuses, refuses, refuses}, goOn},
	} {
		var all probe.Results
		for i, m := range members(c.roles) {
			all = append(all, probe.Result{Member: m})
			if i > 0 && c.others[i-1] != down {
				all[i].Hello = &probe.Hello{Status: json.RawMessage(c.others[i-1])}
			}
		}
		c.own.id, c.own.term, c.own.applied = "n1", 5, 100
		if got := decideByLogs(c.own, all); got != c.want {
			t.Errorf("%s:\ngot  %+v\nwant %+v", c.name, got, c.want)
		}
	}
}
