package raftstore

import (
	"fmt"
	"strings"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
)

// A MajorityLoss is why members can't elect a leader ever again: so many voters have lost their directories that the
// others are no majority, whoever is started. [Recover] has the cluster go on from what one of them has.
type MajorityLoss struct {
	Lost      []string // the voters without their directories
	Elsewhere bool     // what answers in their places belongs to another cluster
	Silent    []string // members that do not answer, and may have more than Best
	Best      Member   // of those that answer, the one whose log is longest; without a name if none does
}

// MajorityLost is nil while a majority may still come together.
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

// DirectoriesLost is a phrase for people: that these nodes have lost their data directories. It is empty for none.
func DirectoriesLost(names []string) string {
	switch len(names) {
	case 0:
		return ""
	case 1:
		return names[0] + " has lost its directory"
	}
	return joinNames(names) + " have lost their directories"
}

// and lists names as a sentence does.
func joinNames(names []string) string {
	if n := len(names); n > 1 {
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
	return strings.Join(names, "")
}

// majorityLost says why there can be no leader any more, for nodes that want to join; empty if there can.
func (s *Store) majorityLost(all probe.Results) string {
	if loss := MajorityLost(s.membersOf(all)); loss != nil {
		return loss.String()
	}
	return ""
}
