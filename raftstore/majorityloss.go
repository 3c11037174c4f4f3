package raftstore

import (
	"github.com/distcache/distcache/internal/monitoring/quorumloss"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
)

// majorityLost explains to a joining node why the cluster can never elect a leader again. It returns "" if a quorum is
// still possible.
func (s *Store) majorityLost(answers probe.Results) string {
	var all []quorumloss.Member
	for _, m := range s.membersOf(answers) {
		all = append(all, quorumloss.Member{Name: m.Name, Voter: m.Voter, IsReplaced: m.Instead != "",
			Elsewhere: m.Elsewhere, IsUnreachable: m.Error != "" || m.Role == RoleUnreachable,
			Sessions: m.Sessions, LastIndex: m.LastIndex, LastTerm: m.LastTerm})
	}
	if loss := quorumloss.Detect(all); loss != nil {
		return loss.String()
	}
	return ""
}
