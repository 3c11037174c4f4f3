package sim

import (
	"context"
	"time"
)

// checkEveryNodeCounts checks that the faults have left no member crippled. The method settle cannot tell, because a
// follower forwards calls to the leader. Each member must apply a new entry itself, and trim its log. Then the cluster
// must accept writes with each node down in turn.
func (s *sim) checkEveryNodeCounts() {
	hasCaughtUp := func(ctx context.Context, p *process) error { return p.CheckReady(ctx) }
	trim := func(ctx context.Context, p *process) error { return p.parts().Replica.Raft.TrimNow(ctx) }
	for _, n := range s.members() {
		if !s.mustWrite("unavailable", n) || !s.must("left behind", n, hasCaughtUp) || !s.must("cannot trim", n, trim) {
			return
		}
	}
	if !s.allVoting() {
		return
	}
	for _, down := range s.members() {
		s.logf("kill %s, which the others must not need", down.name)
		down.kill(false)
		for _, n := range s.members() {
			if n != down && !s.mustWrite("no spare node", n) {
				return
			}
		}
		if !s.must("left behind", down, hasCaughtUp) {
			return
		}
	}
}

// mustWrite is like must, for a write through the node n.
func (s *sim) mustWrite(rule string, n *simNode) bool {
	return s.must(rule, n, func(ctx context.Context, _ *process) error { return n.probe(ctx) })
}

// must repeats the operation f on the node n until it succeeds, and restarts n if it is down. If that takes longer than
// s.recoveryTimeout, must records a violation of the named rule, and returns false.
func (s *sim) must(rule string, n *simNode, f func(context.Context, *process) error) bool {
	var err error
	succeeds := s.waitUntil(s.recoveryTimeout, n.name+" works", func() bool {
		n.handleExit()
		n.restart()
		if n.gone.Load() {
			return true
		}
		if err = s.runAdmin(n, f); err != nil {
			time.Sleep(simHeartbeat)
		}
		return err == nil
	})
	if !succeeds {
		s.failUnlessOverloaded(rule, "%s: %v%s", n.name, err, s.describe())
	}
	return succeeds
}
