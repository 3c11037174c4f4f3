package main

import (
	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/testutil"
)

// slowFollowers slows down the disks of all followers for up to four seconds, and checks that this does not trigger an
// election.
func slowFollowers(s *schedule) {
	if s.disks == nil {
		return
	}
	leader, err := daemons.Leader(s.ctx, s.servers)
	testutil.OK(s.t, err)
	before, err := leader.Status(s.ctx)
	testutil.OK(s.t, err)
	slow := func(is bool) {
		for i, n := range s.servers {
			if n != leader {
				s.disks[i].slow.Store(is)
			}
		}
	}
	slow(true)
	randomPause(s.rng, 4000)
	after, err := leader.Status(s.ctx)
	slow(false)
	testutil.OK(s.t, err)
	if after.Term != before.Term {
		s.t.Errorf("%d terms have passed while followers waited for their disks", after.Term-before.Term)
	}
}
