package admin

import (
	"testing"

	"github.com/distcache/distcache/raftstore"
)

func TestVotes(t *testing.T) {
	up := func(name string) raftstore.Member {
		return raftstore.Member{Name: name, Voter: true, Role: raftstore.RoleCandidate}
	}
	down := func(name string) raftstore.Member {
		return raftstore.Member{Name: name, Voter: true, Role: raftstore.RoleUnreachable, Error: "refused"}
	}
	wiped := func(name string) raftstore.Member {
		m := down(name)
		m.Instead = name + "/5b1c77e0"
		return m
	}
	best := raftstore.Member{Name: "n1", Voter: true, Role: raftstore.RoleCandidate, Sessions: 8, LastIndex: 40,
		LastTerm: 3}
	other := wiped("n2")
	other.Elsewhere = true
	nonvoter := raftstore.Member{Name: "n9", Role: raftstore.RoleJoining}
	for _, try := range []struct {
		members []raftstore.Member
		want    string
	}{
		{[]raftstore.Member{up("n1"), down("n2"), down("n3"), nonvoter},
			"1 of 3 voters responds (n1), but a quorum is 2; no response from n2, n3" + missingVotersAdvice},
		{[]raftstore.Member{up("n1"), up("n2"), down("n3")},
			"2 of 3 voters respond (n1, n2), which is enough to elect a leader; no response from n3"},
		{[]raftstore.Member{up("n1"), down("n2")}, "1 of 2 voters responds (n1), but a quorum " +
			"is 2; no response from n2" + missingVotersAdvice},
		{[]raftstore.Member{up("n1"), up("n2"), up("n3")},
			"3 of 3 voters respond (n1, n2, n3), which is enough to elect a leader"},
		{[]raftstore.Member{up("n1"), up("n2"), wiped("n3")},
			"2 of 3 voters respond (n1, n2), which is enough to elect a leader; n3 has lost its directory"},
		{[]raftstore.Member{up("n1"), down("n2"), wiped("n3")},
			"1 of 3 voters responds (n1), but a quorum is 2; no response from n2; n3 has lost its directory" +
				missingVotersAdvice},
		{[]raftstore.Member{best, wiped("n2"), wiped("n3")},
			"1 of 3 voters responds (n1), but a quorum is 2; n2 and n3 have lost their directories, and with that a " +
				"majority of the votes: no leader can be elected again. n1 has the sessions (8, up to log entry 40): " +
				"stop it, run \"dc_admin recover\" there, and start it; then the others join it"},
		{[]raftstore.Member{up("n5"), best, other, down("n4"), wiped("n3"), wiped("n6")},
			"2 of 6 voters respond (n5, n1), but a quorum is 4; no response from n4; n2, n3 and n6 have lost their " +
				"directories, and with that a majority of the votes: no leader can be elected again. The nodes there " +
				"now belong to another cluster. n1 has the sessions (8, up to log entry 40). To keep this data, stop " +
				"all nodes, run \"dc_admin recover\" on n1, start it, and then start the others with empty " +
				"directories. To join the other cluster instead, check that it has a quorum, and " +
				"empty this node's directory. First check whether " +
				"the unreachable nodes (n4) can be brought back"},
		{[]raftstore.Member{wiped("n1"), wiped("n2"), down("n3")},
			"0 of 3 voters respond, but a quorum is 2; no response from n3; n1 and n2 have lost their directories, " +
				"and with that a majority of the votes: no leader can be elected again. No other member answers"},
	} {
		if got := Votes(try.members); got != try.want {
			t.Errorf("got  %s\nwant %s", got, try.want)
		}
	}
}
