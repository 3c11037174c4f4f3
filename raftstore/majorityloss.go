package raftstore

import (
	"fmt"
	"strings"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
)

// A MajorityLoss describes a cluster that can never elect a leader again, because so many voters have lost their data
// directories that the rest cannot form a quorum. [Recover] restarts such a cluster from a surviving node.
type MajorityLoss struct {
	Lost      []string // the names of the voters that have lost their data directories
	Elsewhere bool     // Elsewhere reports whether a lost voter's address is now used by a node of another cluster.
	// Silent holds the names of the unreachable members. They may have newer data than any reachable member.
	Silent []string
	Best   Member // the reachable member with the most recent log; Name is empty if there is none
}

// MajorityLost checks whether members, as returned by [Store.Members], have permanently lost their quorum. It returns
// nil if a quorum is still possible.
func MajorityLost(members []Member) *MajorityLoss {
	var l MajorityLoss
	voters := 0
	for _, m := range members {
		if m.Voter {
			voters++
		}
		switch {
		case m.Voter && m.Instead != "":
			l.Lost = append(l.Lost, m.Name)
			l.Elsewhere = l.Elsewhere || m.Elsewhere
		case m.Error != "" || m.Role == RoleUnreachable:
			l.Silent = append(l.Silent, m.Name)
		case m.LastTerm > l.Best.LastTerm || m.LastTerm == l.Best.LastTerm && m.LastIndex > l.Best.LastIndex:
			l.Best = m
		}
	}
	if len(l.Lost) < (voters+1)/2 || voters == 0 {
		return nil
	}
	return &l
}

func (l *MajorityLoss) String() string {
	text := DirectoriesLost(l.Lost) + ", and with that a majority of the votes: no leader can be elected again. "
	if l.Elsewhere {
		text += "The nodes there now belong to another cluster. "
	}
	if l.Best.Name == "" {
		return text + "No other member answers"
	}
	return text + fmt.Sprintf("%s has the sessions (%d, up to log entry %d)", l.Best.Name, l.Best.Sessions,
		l.Best.LastIndex)
}

// DirectoriesLost returns an English phrase which says that the named nodes have lost their data directories. It
// returns "" if names is empty.
func DirectoriesLost(names []string) string {
	switch len(names) {
	case 0:
		return ""
	case 1:
		return names[0] + " has lost its directory"
	}
	return joinNames(names) + " have lost their directories"
}

// joinNames formats names as an English list, such as "a, b and c".
func joinNames(names []string) string {
	if n := len(names); n > 1 {
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
	return strings.Join(names, "")
}

// majorityLost explains to a joining node why the cluster can never elect a leader again. It returns "" if a quorum is
// still possible.
func (s *Store) majorityLost(all probe.Results) string {
	if loss := MajorityLost(s.membersOf(all)); loss != nil {
		return loss.String()
	}
	return ""
}
