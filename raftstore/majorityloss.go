package raftstore

import (
	"github.com/distcache/distcache/internal/monitoring/quorumloss"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
)

var _ quorumloss.Detector[Member] = storeExtension{}

// DetectLoss implements [quorumloss.Detector]. It does not use the Store, which may be nil.
func (storeExtension) DetectLoss(members []Member) *quorumloss.Loss {
	var all []quorumloss.Member
	for _, m := range members {
		all = append(all, quorumloss.Member{Name: m.Name, Voter: m.Voter, IsReplaced: m.Instead != "",
			Elsewhere: m.Elsewhere, IsUnreachable: m.Error != "" || m.Role == RoleUnreachable,
			Sessions: m.Sessions, LastIndex: m.LastIndex, LastTerm: m.LastTerm})
	}
	return quorumloss.Detect(all)
}

// majorityLost explains to a joining node why the cluster can never elect a leader again. It returns "" if a quorum is
// still possible.
func (s *Store) majorityLost(answers probe.Results) string {
	loss := storeExtension{s}.DetectLoss(s.membersOf(answers))
	if loss == nil {
		return ""
	}
	return loss.String()
}
