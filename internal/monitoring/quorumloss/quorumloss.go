// Package quorumloss recognizes a cluster whose voters have lost their data directories, and describes the loss. A node
// reports it to a node that tries to join, and dc_admin to the operator.
package quorumloss

import (
	"fmt"
	"strings"
)

// A Member is what [Detect] needs to know about one node of the cluster.
type Member struct {
	Name  string
	Voter bool
	// IsReplaced is true if a node with another data directory responds under the member's name and address.
	// Elsewhere is true if that node belongs to another cluster.
	IsReplaced, Elsewhere bool
	IsUnreachable         bool
	Sessions              int
	LastIndex, LastTerm   uint64 // These identify the last entry in the member's Raft log.
}

// A Loss describes a cluster that can never elect a leader again, because so many voters have lost their data
// directories that the rest cannot form a quorum. offline.Recover restarts such a cluster from a surviving node.
type Loss struct {
	Lost      []string // the names of the voters that have lost their data directories
	Elsewhere bool     // Elsewhere reports whether a lost voter's address is now used by a node of another cluster.
	// Silent holds the names of the unreachable members. They may have newer data than any reachable member.
	Silent []string
	Best   Member // the reachable member with the most recent log; Name is empty if there is none
}

// Detect checks whether members have permanently lost their quorum. It returns nil if a quorum is still possible.
func Detect(members []Member) *Loss {
	var l Loss
	voters := 0
	for _, m := range members {
		if m.Voter {
			voters++
		}
		switch {
		case m.Voter && m.IsReplaced:
			l.Lost = append(l.Lost, m.Name)
			l.Elsewhere = l.Elsewhere || m.Elsewhere
		case m.IsUnreachable:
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

// A Detector calls [Detect] for members of the public type M. The extension of a raftstore.Store is a Detector.
type Detector[M any] interface{ DetectLoss(members []M) *Loss }

func (l *Loss) String() string {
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
