package raftstore

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
)

// A disk rollback loses acknowledged writes, so a schedule with a rollback is not checked for linearizability. It is
// checked against the rule "diverged silently" instead: at the end, either all running members have the same state, or
// they report the divergence and no state has a majority. In all other schedules, any reported divergence is a failure.

// rollbackRules are the rules that also apply to a schedule with a rollback.
var rollbackRules = []string{"diverged silently", "unexpected exit", "start", "goroutines", "simulation"}

// isRollback reports whether a kind of fault rolls disks back. Such a fault is the only one in its schedule.
func isRollback(kind string) bool { return strings.HasPrefix(kind, "rollback") }

// rollBack takes disk snapshots of count members at different moments, and later restores all of them at once. The
// members start again in a random order. A count of 0 means all members.
func (s *sim) rollBack(count int) {
	members := s.members()
	s.rng.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	victims := members
	if count > 0 {
		victims = members[:count]
	}
	for _, n := range victims {
		s.logf("take a disk snapshot of %s", n.name)
		n.kill(false)
		n.backUp()
		n.restart()
		time.Sleep(s.randomDuration())
	}
	down := victims
	if s.rng.IntN(2) == 0 {
		down = members
	}
	for _, n := range down {
		n.kill(false)
	}
	s.logf("roll back %s", names(victims))
	for _, n := range victims {
		n.restore()
	}
	for _, n := range members {
		// Any member may now differ from the majority. A member that exits for that reason is wiped.
		n.rolledBack = true
	}
	for _, n := range down {
		s.later(2*s.randomDuration(), func() { s.logf("start %s", n.name); n.restart() })
	}
	s.later(600*time.Millisecond, func() {})
}

// checkDivergence runs at the end of a schedule. After a disk rollback, it checks that the members have not diverged
// silently. In any other schedule, it checks that no member reports a divergence.
func (s *sim) checkDivergence() {
	if !isRollback(s.kinds) {
		for _, n := range s.members() {
			if p := n.running(); p != nil && p.Status().Divergence != "" {
				s.fail("false divergence", "%s: %s", p.who, p.Status().Divergence)
			}
		}
		return
	}
	var err error
	agree := func() bool { err = s.silentDivergence(); return err == nil }
	if !s.waitUntil(s.recoveryTimeout, "the members agree", agree) && !s.pulse.overloaded(s.slowdown) {
		s.fail("diverged silently", "%v%s", err, s.describe())
	}
}

// silentDivergence returns an error if ready members have different states. Different states are allowed only if a
// member reports the divergence and no state is held by a majority.
func (s *sim) silentDivergence() error {
	states := map[[2]uint64][]raftnode.Member{}
	var config []raftnode.Member
	reported := false
	for _, n := range s.members() {
		n.handleExit()
		p := n.running()
		if p == nil {
			continue
		}
		reported = reported || p.Status().Divergence != ""
		if r := p.node.Load(); p.Ready() == nil {
			applied, digest := r.State.Digest()
			key := [2]uint64{applied, digest}
			states[key], config = append(states[key], raftnode.Member{ID: r.ID}), r.Raft.Members()
		}
	}
	if len(states) <= 1 {
		return nil
	}
	if !reported {
		return fmt.Errorf("ready members have %d different states, but none reports a divergence", len(states))
	}
	voters, _ := raftnode.Count(config)
	for _, holders := range states {
		if len(holders) > voters/2 {
			return errors.New("a member that differs from a majority still serves")
		}
	}
	return nil
}

// applies reports whether a rule applies to this schedule.
func (s *sim) applies(rule string) bool {
	return !isRollback(s.kinds) || slices.Contains(rollbackRules, rule)
}
