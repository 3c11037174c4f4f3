package raftstore

import (
	"github.com/distcache/distcache/internal/base/extension"
	"github.com/distcache/distcache/internal/base/quorumloss"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
)

// majorityLost explains to a joining node why the cluster can never elect a leader again. It returns "" if a quorum is
// still possible.
func (s *Store) majorityLost(answers probe.Results) string {
	if loss := quorumLossOf(s.membersOf(answers)); loss != nil {
		return loss.String()
	}
	return ""
}

// This module's programs call quorumLossOf through admin.MajorityLost.
func init() { extension.Register(func(members []Member) any { return quorumLossOf(members) }) }

// quorumLossOf checks whether members have permanently lost their quorum. It returns nil if a quorum is still possible.
func quorumLossOf(members []Member) *quorumloss.Loss {
	var all []quorumloss.Member
	for _, m := range members {
		all = append(all, quorumloss.Member{Name: m.Name, Voter: m.Voter, IsReplaced: m.Instead != "",
			Elsewhere: m.Elsewhere, IsUnreachable: m.Error != "" || m.Role == RoleUnreachable,
			Sessions: m.Sessions, LastIndex: m.LastIndex, LastTerm: m.LastTerm})
	}
	return quorumloss.Detect(all)
}
