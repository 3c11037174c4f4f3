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

// Fast failover
//
// A leader whose process has died is replaced immediately: its connection breaks, and its machine refuses new
// connections. A silent leader is replaced in the same way, a little after Options.Heartbeat (see silence.go). In both
// cases, the leader is called "gone".
//
//  1. One node's observation is not enough, because a firewall can also refuse connections. The node first runs a
//     pre-vote (Raft thesis, section 9.6). Each voter checks the leader itself, and refuses while the leader is alive.
//  2. No node raises its term or becomes a candidate without a majority of pre-votes, except a voter that the leader
//     asks to take over.
//
// Rival candidates split the vote, and a late candidate deposes the newly elected leader. Both happen when processes
// are starved of CPU, so that an election takes longer than the pause between elections. Two more rules prevent this:
//
//  3. If two nodes request pre-votes from each other, one of them yields. This also applies to Raft's own pre-votes.
//  4. A node that votes for a candidate waits one heartbeat timeout for that candidate to lead. Until then it neither
//     grants pre-votes to other nodes nor requests any, unless the candidate's process has died.

const (
	// campaignStagger is the delay between successive voters' attempts to replace a dead leader, so that they do not
	// split the vote. It is also the unit of the delay between retries.
	campaignStagger = 50 * time.Millisecond
	// leaderRedial is the pause after a failed attempt to connect to the leader, and after a refused pre-vote.
	leaderRedial = 20 * time.Millisecond
	// preVoteTimeout is the time limit for one round of pre-votes.
	preVoteTimeout = 500 * time.Millisecond
	// leaderProbeTimeout is the time limit for the dial with which a voter checks whether the leader's process has
	// died.
	leaderProbeTimeout = 100 * time.Millisecond
)

// leaderHealth tracks whether the leader is gone, and this node's recent campaigns and votes. It keeps candidates
// from competing with each other.
type leaderHealth struct {
	mu          sync.Mutex
	gone        serverid.ID // gone is the leader that has died or fallen silent, or "".
	lastContact time.Time   // lastContact is when a leader's request last arrived.
	// skip wakes the goroutine that is waiting to start an election, so that it starts at once. Normally each voter
	// waits for a different time, to avoid a split vote. The channel is buffered, so that an early signal is not lost.
	skip        chan struct{}
	campaigning bool      // campaigning is set while this node is requesting pre-votes.
	campaigned  time.Time // campaigned is when this node last requested votes.
	// granted is when this node last granted a pre-vote, or may have granted a vote, to another node.
	granted time.Time
	choice  serverid.ID // choice is the candidate that this node last voted for, or is about to vote for.
	chosen  time.Time   // chosen is when choice was set.
}

// markDead records that the leader id has died or fallen silent.
func (h *leaderHealth) markDead(id serverid.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.gone = id
}

// markAlive records a request from the leader id, which proves that its process is alive.
func (h *leaderHealth) markAlive(id serverid.ID) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.lastContact = time.Now()
	if h.gone == id {
		h.gone = ""
	}
}

// silence returns the time since a leader's last request.
func (h *leaderHealth) silence() time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	return time.Since(h.lastContact)
}

// isGone reports whether the leader id has died or fallen silent.
func (h *leaderHealth) isGone(id serverid.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return id != "" && h.gone == id
}

// skipWait makes this node request pre-votes immediately, without the delay that staggers the voters' elections. It is
// called when another voter runs for election with an older log, and so cannot win.
func (h *leaderHealth) skipWait() {
	select {
	case h.skip <- struct{}{}:
	default:
	}
}

// beginCampaign records that this node starts requesting pre-votes. It returns false if this node granted a pre-vote to
// another node within window, because two concurrent candidates would split the vote.
func (h *leaderHealth) beginCampaign(now time.Time, window time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.granted) < window {
		return false
	}
	h.campaigning = true
	return true
}

// endCampaign records that this node has finished requesting pre-votes. It returns false if this node has granted a
// pre-vote to a rival since began.
func (h *leaderHealth) endCampaign(began time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.campaigning = false
	return h.granted.Before(began)
}

// mayVote records that this node may be about to vote for the candidate id. Raft grants the vote only after it has
// persisted the term and the vote, which takes time.
func (h *leaderHealth) mayVote(id serverid.ID, now time.Time, window time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.granted = now
	if h.gone == id { // The former leader is back.
		h.gone = ""
	}
	if h.choice == "" || now.Sub(h.chosen) >= window {
		h.choice, h.chosen = id, now
	}
}

// voted records whether Raft granted its vote to the candidate id, for which mayVote was called earlier.
func (h *leaderHealth) voted(id serverid.ID, granted bool, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if granted {
		h.choice, h.chosen = id, now
	} else if h.choice == id {
		h.choice = ""
	}
}

// isChoice reports whether id is the candidate that this node last voted for, or is about to vote for.
func (h *leaderHealth) isChoice(id serverid.ID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.choice == id
}

// expectedLeader returns the candidate that this node is voting for or has voted for within window, or "" if there is
// none.
func (h *leaderHealth) expectedLeader(now time.Time, window time.Duration) serverid.ID {
	h.mu.Lock()
	defer h.mu.Unlock()
	if now.Sub(h.chosen) >= window {
		return ""
	}
	return h.choice
}

// yieldedSince reports whether this node has granted a pre-vote, or may have granted a vote, to another node since the
// given time.
func (h *leaderHealth) yieldedSince(since time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return !h.granted.Before(since)
}

// noteCampaign records that this node is requesting votes, or that Raft itself is requesting pre-votes.
func (h *leaderHealth) noteCampaign(now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.campaigned = now
}

// grantPreVote reports whether this node may grant a pre-vote to another node, and records the grant.
//
// It refuses only if this node has priority over the requester, and is running for election itself. An election counts
// as running for the duration window after the vote requests were sent, because voters need time to store their votes.
func (h *leaderHealth) grantPreVote(hasPriority bool, window time.Duration) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	isRunning := h.campaigning || time.Since(h.campaigned) < window
	if hasPriority && isRunning {
		return false
	}
	h.granted = time.Now()
	return true
}

// An electionTransport intercepts the requests that the Raft library sends as a candidate. It lets this node give way
// to a rival candidate, as in the elections that this package starts itself, and keeps the election timeout up to date.
type electionTransport struct {
	*peernet.Transport
	node *Node
}

// RequestVote sends a vote request.
func (t electionTransport) RequestVote(id raft.ServerID, address raft.ServerAddress, req *raft.RequestVoteRequest,
	resp *raft.RequestVoteResponse) error {
	t.node.noteElection(req.Term)
	defer t.node.updateElectionTimeout() // Storing the vote may have revealed that a disk is slow.
	return t.Transport.RequestVote(id, address, req, resp)
}

// RequestPreVote sends a pre-vote request. It treats the pre-vote as refused if this node has yielded to a rival
// candidate.
func (t electionTransport) RequestPreVote(id raft.ServerID, address raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	t.node.updateElectionTimeout()
	if t.node.holdsBack() {
		return nil // The empty response is a refusal.
	}
	began := time.Now()
	t.node.health.noteCampaign(began)
	err := t.node.requestPreVote(id, address, req, resp)
	if err == nil && t.node.health.yieldedSince(began) {
		resp.Granted = false
	}
	return err
}

// refused reports whether a connection to p is refused, which indicates that p's process has died.
func (n *Node) refused(p peernet.Peer) bool {
	if n.opts.Connect == nil {
		return false
	}
	ctx, cancel := context.WithTimeout(n.ctx, n.opts.Timing.LeaderProbe)
	defer cancel()
	_, err := n.opts.Connect(ctx, p)
	return errors.Is(err, syscall.ECONNREFUSED)
}

// watchLeader keeps a connection to the leader open, and starts an election when the leader's process dies.
//
// When the leader changes, watchLeader drops the connection to the former leader. That process may be frozen, and
// dropping the connection lets pending requests be retried on the new leader.
func (n *Node) watchLeader() {
	ctx := n.ctx
	var last peernet.Peer
	for ctx.Err() == nil {
		changed := n.LeaderChanged()
		// Watch the leader even if it is not in this node's configuration, because a new node has no configuration yet.
		leader, _ := n.leader()
		if leader != last && last.ID != "" && n.opts.Drop != nil {
			n.opts.Drop(last)
		}
		last = leader
		if leader.Address == "" {
			sleep(ctx, changed, 0)
			continue
		}
		ended, err := n.connectUnless(changed, leader)
		switch {
		case errors.Is(err, syscall.ECONNREFUSED):
			n.replaceLeader(ctx, leader)
			sleep(ctx, changed, n.opts.Timing.Redial)
		// Redial soon after any other error. A dying process may reset its last connection instead of refusing it.
		case err != nil:
			sleep(ctx, changed, n.opts.Timing.Redial)
		default:
			connected := time.Now()
			select {
			case <-ended:
				// Pause before redialing, so that a peer that closes every connection immediately does not cause a busy
				// loop.
				if pause := n.opts.Timing.Redial - time.Since(connected); pause > 0 {
					sleep(ctx, changed, pause)
				}
			case <-changed:
			case <-ctx.Done():
			}
		}
	}
}

// connectUnless calls Options.Connect, and gives up when changed is closed. A dial to a dead machine takes longer than
// an election.
func (n *Node) connectUnless(changed <-chan struct{}, p peernet.Peer) (ended <-chan struct{}, err error) {
	ctx, cancel := context.WithCancel(n.ctx)
	defer cancel()
	go func() {
		sleep(ctx, changed, 0)
		cancel()
	}()
	return n.opts.Connect(ctx, p)
}

// sleep blocks until changed is ready, ctx is done, or d has elapsed. If d is 0, there is no timeout.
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

// replaceLeader starts elections repeatedly until there is a new leader, or the lost leader turns out to be alive.
func (n *Node) replaceLeader(ctx context.Context, lost peernet.Peer) {
	n.health.markDead(lost.ID)
	n.campaign(ctx, lost.ID, func() bool { return true })
}

// ElectSoon starts elections until there is a leader. If the cluster has one already, the voters refuse their
// pre-votes. ElectSoon leaves the rest to Raft's own timer after two heartbeat timeouts, or once the term has risen: on
// slow disks, another election could depose that term's winner.
func (n *Node) ElectSoon() {
	term, deadline := n.Term(), time.Now().Add(2*n.opts.Heartbeat)
	n.campaign(n.ctx, "", func() bool { return n.Term() == term && time.Now().Before(deadline) })
}

// campaign starts elections repeatedly until there is a live leader, ctx is done, or isNeeded returns false. The voters
// other than the former leader gone stagger their attempts in the order of their IDs, to avoid a split vote.
func (n *Node) campaign(ctx context.Context, gone serverid.ID, isNeeded func() bool) {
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
	if !n.inCampaign.CompareAndSwap(false, true) {
		return
	}
	defer n.inCampaign.Store(false)
	pause := time.Duration(turn) * n.opts.Timing.Stagger
	for {
		if pause > 0 {
			sleep(ctx, n.health.skip, pause)
		}
		leader := n.LeaderID()
		hasLiveLeader := leader != "" && !n.health.isGone(leader)
		if hasLiveLeader || ctx.Err() != nil || !isNeeded() {
			return
		}
		n.StartElection(ctx)
		pause = time.Duration(1+turn) * n.opts.Timing.Stagger
	}
}

// StartElection runs a pre-vote, and makes this node a candidate if a majority would vote for it.
//
// It does nothing unless this node is a follower that neither has nor expects a leader, because another election would
// only raise the term. It also gives up if the term rises during the pre-vote, which means that another node is already
// a candidate or the leader.
func (n *Node) StartElection(ctx context.Context) {
	began, term := time.Now(), n.Term()
	if !n.isIdleFollower() || n.hasLeader(n.id) || n.holdsBack() {
		return
	}
	if !n.health.beginCampaign(began, n.opts.Timing.Stagger) {
		return
	}
	granted := n.preVotes(ctx)
	hasYielded := !n.health.endCampaign(began)
	isOvertaken := !n.isIdleFollower() || n.Term() != term
	if !granted || hasYielded || isOvertaken {
		return
	}
	n.log.Info("a majority has no leader: starting an election", "term", n.Term()+1)
	n.health.noteCampaign(time.Now())
	n.noteElection(term + 1)
	if err := n.transport.Campaign(); err != nil {
		n.log.Debug("cannot start an election", "error", err)
	}
}

// isIdleFollower reports whether this node is a follower that is not handling a vote request. On a slow disk, storing
// a vote can take longer than the heartbeat timeout, and Raft reports the old term meanwhile.
func (n *Node) isIdleFollower() bool { return n.votesInFlight.Load() == 0 && n.Role() == Follower }

// TakeOver starts an election even if there is a leader, as if that leader had transferred leadership to this node.
func (n *Node) TakeOver() error {
	if n.peers != nil {
		n.peers.HandedOver(n.Term() + 1)
	}
	return n.transport.Campaign()
}
