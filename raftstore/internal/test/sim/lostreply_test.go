package sim

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// loseReplyAfterSnapshot makes a follower install a snapshot, and loses its replies to the entries that follow. The
// follower may then trim those entries, or restart. It must catch up afterwards without another snapshot.
func (s *sim) loseReplyAfterSnapshot(leader *simNode) {
	s.pauseClients(3 * s.recoveryTimeout)
	follower := slices.DeleteFunc(s.members(), func(n *simNode) bool { return n == leader })[0]
	l := leader.running().parts().Replica
	term := l.Raft.Term()
	follower.kill(false)

	s.writeLarge()
	s.writeLarge()
	err := s.runAdmin(leader, func(ctx context.Context, _ *process) error {
		return l.Raft.TrimTo(ctx, l.Raft.LastIndex()-1)
	})
	first, _ := l.Log.FirstIndex()
	s.logf("%s has trimmed its log, which begins at %d: %v", leader.name, first, err)
	for i := range 3 {
		_ = s.runAdmin(leader, func(ctx context.Context, p *process) error {
			return p.Add(ctx, fmt.Append(nil, "after the snapshot ", i), []byte("data"), time.Second)
		})
	}
	goal := leader.running().Status().Applied

	s.restartAndLoseReplies(follower, leader, first)
	p := follower.running()
	if p == nil {
		return
	}
	f := p.parts().Replica
	installs := f.State.Installs()
	// End the loss, but keep a short delay. Otherwise endless retries would keep the fake clock from advancing.
	s.setRule([]*simNode{follower}, &rule{kinds: msgResponse, delay: 2 * time.Millisecond})

	// On the real clock, a busy machine causes elections. A new leader may have to send its snapshot.
	isDeposed := func() bool { return !l.Leads() || l.Raft.Term() != term }
	hasCaughtUp := s.waitUntil(s.recoveryTimeout, "the follower has acknowledged the entries", func() bool {
		return isDeposed() || l.Raft.Acknowledged()[f.ID].Index >= goal
	})
	firstNow, _ := l.Log.FirstIndex()
	switch {
	case !hasCaughtUp:
		s.failUnlessOverloaded("left behind", "%s has not acknowledged entry %d%s", follower.name, goal, s.describe())
		// Give the follower a way out. Once the delay ends, the leader would resend the old snapshot forever.
		s.logf("%s has taken a new snapshot: %v", leader.name, l.Raft.Snapshot(1))
	case f.State.Installs() > installs && firstNow == first && !isDeposed():
		s.fail("left behind", "%s has needed another snapshot, although the leader had the entries", follower.name)
	}
}

// restartAndLoseReplies starts the follower. Once its Raft log goes beyond index, its replies to the leader are lost.
// The follower then restarts, trims its log, or does neither.
func (s *sim) restartAndLoseReplies(follower, leader *simNode, index uint64) {
	hasLaterEntries := func() bool {
		p := follower.running()
		if p == nil {
			return false
		}
		last, _ := p.parts().Replica.Log.LastIndex()
		return last > index
	}
	s.changeLinks([]*simNode{follower}, []*simNode{leader}, false, func(l *link) {
		l.rule.Store(&rule{kinds: msgResponse, resetsIf: hasLaterEntries})
	})
	follower.restart()
	if !s.waitUntil(s.recoveryTimeout, "the follower has entries after its snapshot", hasLaterEntries) {
		return
	}
	time.Sleep(s.slowdown * simHeartbeat / 2) // The follower replies, and applies the entries.
	switch s.rng.IntN(3) {
	case 0:
		s.logf("restart %s", follower.name)
		follower.kill(false)
		follower.restart()
	case 1:
		err := follower.running().parts().Replica.Raft.Snapshot(1)
		s.logf("%s has trimmed its log: %v", follower.name, err)
	}
}
