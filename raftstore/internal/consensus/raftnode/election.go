package raftnode

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// A leader that stops sending heartbeats is replaced after Options.Heartbeat or more. A leader whose process is gone
// is replaced at once: the connection to it breaks, and its machine refuses a new connection. One node's observation
// is not enough for an election, since a firewall may refuse connections too: a majority must have lost the leader.
// So the node asks for pre-votes. Each voter checks for itself whether the leader is gone, and refuses while the
// leader is there. The node's term rises only after a majority of pre-votes.
//
// Nobody becomes a candidate without a pre-vote, except the voter that the leader asks to take over.
//
// Rival candidates split the votes, and one that comes late deposes the leader that was just elected. Both happen when
// processes get little processor time, so that an election takes longer than the pauses between them. So
//
//   - of two nodes that ask each other for pre-votes, one gives way, whether election.go or Raft itself asks;
//   - a node that votes for another one waits for that one to lead, for a heartbeat timeout, as it would wait for a
//     leader: until then it grants nobody else a pre-vote and asks for none, unless the process of the one it voted for
//     is gone.

const (
	// campaignStagger is the head start that each voter gives to the voter before it, and the pause between two
	// attempts.
	campaignStagger = 50 * time.Millisecond
	// leaderRedial is the pause after a failed attempt to connect to the leader.
	leaderRedial = 20 * time.Millisecond
	// preVoteTimeout is the time limit for a round of pre-votes.
	preVoteTimeout = 500 * time.Millisecond
	// leaderProbeTimeout is the time limit for a voter to find out whether the leader is gone.
	leaderProbeTimeout = 100 * time.Millisecond
)

// leaderHealth is what a node knows about the health of the leader that it follows, and the state of its attempts to
// replace a leader that is gone.
type leaderHealth struct {
	mu          sync.Mutex
	gone        serverid.ID   // the leader whose process is gone; empty: none
	skip        chan struct{} // has an element after skipWait, even if nobody was waiting then
	campaigning bool          // this node is asking for pre-votes
	campaigned  time.Time     // when this node last asked for votes
	granted     time.Time     // when this node last granted another node a pre-vote, or may have voted for it
	choice      serverid.ID   // for whom this node voted last, or is about to vote
	chosen      time.Time     // since when
}

// lost notes that a leader's process is gone.
func (h *leaderHealth) lost(id serverid.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gone = id
}

// heard notes that a leader has sent a request, so its process is there.
func (h *leaderHealth) heard(id serverid.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.gone == id {
		h.gone = ""
	}
}

// isGone tells whether this node knows that a leader's process is gone.
func (h *leaderHealth) isGone(id serverid.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return id != "" && h.gone == id
}

// skipWait makes this node ask for pre-votes without waiting for its turn. It is called when a voter with an earlier
// turn has a shorter log and can't win.
func (h *leaderHealth) skipWait() {
	select {
	case h.skip <- struct{}{}:
	default:
	}
}

// beginCampaign notes that this node asks for pre-votes. It is false when this node granted a pre-vote to another node
// less than patience ago: two candidates at the same time would split the votes, and both would have to try again.
func (h *leaderHealth) beginCampaign(now time.Time, window time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.granted) < window {
		return false
	}
	h.campaigning = true
	return true
}

// endCampaign notes that this node no longer asks for pre-votes. It tells whether this node has granted no pre-vote
// since the campaign began.
func (h *leaderHealth) endCampaign(began time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.campaigning = false
	return h.granted.Before(began)
}

// mayVote notes that this node may vote for another one, which Raft does when it has stored the term and the vote.
func (h *leaderHealth) mayVote(id serverid.ID, now time.Time, window time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.granted = now
	if h.choice == "" || now.Sub(h.chosen) >= window {
		h.choice, h.chosen = id, now
	}
}

// voted notes whether Raft has voted for a node that mayVote was called for.
func (h *leaderHealth) voted(id serverid.ID, granted bool, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if granted {
		h.choice, h.chosen = id, now
	} else if h.choice == id {
		h.choice = ""
	}
}

// expects is the node for which this one votes, or has voted less than patience ago; empty if there is none.
func (h *leaderHealth) expectedLeader(now time.Time, window time.Duration) serverid.ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.chosen) >= window {
		return ""
	}
	return h.choice
}

// yieldedSince tells whether this node has granted another one a pre-vote, or may have voted for it, since a time.
func (h *leaderHealth) yieldedSince(since time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.granted.Before(since)
}

// stands notes that this node asks for votes, or that Raft itself asks for pre-votes.
func (h *leaderHealth) noteCampaign(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.campaigned = now
}

// grantPreVote tells whether this node may grant a pre-vote to another node, and notes that it does. first says that
// this node takes precedence: of two nodes that ask each other at the same time, only the other one grants. A node that
// has asked for votes less than patience ago is asking: voters may take a while to store their votes.
func (h *leaderHealth) grantPreVote(first bool, window time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if first && (h.campaigning || time.Since(h.campaigned) < window) {
		return false
	}
	h.granted = time.Now()
	return true
}

// A ballot is the transport as Raft itself has it, which asks for pre-votes when no leader was heard for long.
type preVoteTransport struct {
	*peernet.Transport
	health *leaderHealth
}

// RequestPreVote asks for a pre-vote. It counts as refused if this node has given way to another one meanwhile.
func (t preVoteTransport) RequestPreVote(id raft.ServerID, address raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	began := time.Now()
	t.health.noteCampaign(began)
	err := t.Transport.RequestPreVote(id, address, req, resp)
	if err == nil && t.health.yieldedSince(began) {
		resp.Granted = false
	}
	return err
}

// refused tells whether a node's machine refuses connections to the node, which means that the node's process is gone.
func (n *Node) refused(p peernet.Peer) bool {
	if n.opts.Connect == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.opts.Timing.LeaderProbe)
	defer cancel()
	_, err := n.opts.Connect(ctx, p)
	return errors.Is(err, syscall.ECONNREFUSED)
}

// watchLeader keeps a connection to the leader, and starts an election when the leader's process is gone.
//
// When the leader changes, watchLeader drops the connection to the former leader. The former leader's process may be
// frozen; requests that wait there are then sent to the new leader.
func (n *Node) watchLeader() {
	ctx := n.ctx
	var last peernet.Peer
	for ctx.Err() == nil {
		changed := n.LeaderChanged()
		leader, _ := n.leader() // a new node has no members yet
		if leader != last && last.ID != "" && n.opts.Drop != nil {
			n.opts.Drop(last)
		}
		last = leader
		if leader.Address == "" {
			sleep(ctx, changed, 0)
			continue
		}
		ended, err := n.opts.Connect(ctx, leader)
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			n.replaceLeader(ctx, leader)
			sleep(ctx, changed, n.opts.Timing.Redial)
		case err != nil: // not refused, but a reset connection may be the last that a dying process accepted
			sleep(ctx, changed, n.opts.Timing.Redial)
		default:
			connected := time.Now()
			select {
			case <-ended:
				// A peer that accepts connections and closes them at once must not cause a busy loop.
				if pause := n.opts.Timing.Redial - time.Since(connected); pause > 0 {
					sleep(ctx, changed, pause)
				}
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// sleep waits until changed is ready or ctx ends, for at most d unless d is 0.
func sleep(ctx context.Context, changed <-chan struct{}, d time.Duration) {
	var after <-chan time.Time
	if d > 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		after = t.C
	}
	select {
	case <-changed:
	case <-after:
	case <-ctx.Done():
	}
}

// replaceLeader stands for election again and again until there is a leader: a new one, or the one that was thought to
// be gone. Voters take turns in the order of their IDs, so that they don't compete.
func (n *Node) replaceLeader(ctx context.Context, lost peernet.Peer) {
	gone := lost.ID
	var voters []serverid.ID
	for _, m := range n.Members() {
		if m.Voter && m.ID != gone {
			voters = append(voters, m.ID)
		}
	}
	slices.Sort(voters)
	turn := slices.Index(voters, n.id)
	if turn < 0 {
		return
	}
	n.health.lost(gone)
	for pause := time.Duration(turn) * n.opts.Timing.Stagger; ; pause = time.Duration(1+turn) * n.opts.Timing.Stagger {
		if pause > 0 {
			sleep(ctx, n.health.skip, pause)
		}
		if leader := n.LeaderID(); ctx.Err() != nil || leader != "" && !n.health.isGone(leader) {
			return
		}
		n.StartElection(ctx)
	}
}

// Stand makes this node a candidate if a majority would vote for it. It does nothing if this node is a candidate or the
// leader already, or has a leader or is about to have one: another election would only raise the term. Nor does it if
// the term has risen while the others were asked: then another node is a candidate, or leads already, perhaps with this
// node's vote.
func (n *Node) StartElection(ctx context.Context) {
	began, term := time.Now(), n.Term()
	if n.Role() != Follower || n.hasLeader(n.id) || !n.health.beginCampaign(began, n.opts.Timing.Stagger) {
		return
	}
	granted := n.preVotes(ctx)
	if free := n.health.endCampaign(began); !granted || !free || n.Role() != Follower || n.Term() != term {
		return
	}
	n.log.Info("a majority has no leader: asking for votes", "term", n.Term()+1)
	n.health.noteCampaign(time.Now())
	if err := n.transport.Campaign(); err != nil {
		n.log.Debug("asking for votes failed", "error", err)
	}
}

// TakeOver makes this node ask for votes although there may be a leader, as if the leader had asked it to take over.
func (n *Node) TakeOver() error {
	if n.peers != nil {
		n.peers.HandedOver(n.Term() + 1)
	}
	return n.transport.Campaign()
}
