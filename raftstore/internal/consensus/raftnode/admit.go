package raftnode

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Which senders Raft accepts
//
// A connection is for one server ID, so every request that arrives was meant for this life of this disk (package
// peernet). A server accepts
//
//   - entries, heartbeats and snapshots from a member of the newest configuration in its log, from the leader that it
//     follows, and, while it knows no other leader, from one of a later term than the term of its last entry;
//   - vote requests from a voter of that configuration, and from any candidate with a longer log: a log whose last
//     entry has a later term, or the same term and a greater index;
//   - the request to take over leadership from the leader that it follows.
//
// Raft itself needs no such rule (thesis, section 4.1: servers process requests without consulting their
// configuration). hashicorp/raft has a stricter rule, which can leave two of three voters unable to elect a leader
// when the third is gone. The rule above shuts out removed servers and nobody else, because a log determines a
// configuration:
//
//   - A candidate that became a voter by an entry that this server lacks has the longer log. If the two logs end with
//     the same entry, the two servers have the same configuration. A candidate with a shorter log gets no vote anyway.
//     So it makes no difference whether the entry that made the candidate a voter was committed or applied.
//   - A leader's log has an entry of the leader's own term. If this server's last entry is of an earlier term, the
//     leader's log is longer. If this server's last entry is of the same term, it came from that leader, and this log
//     has everything that precedes the entry in the leader's log, including the configuration that elected the leader.
//     A leader that is being removed leads until its removal is committed. A former leader is forgotten after a
//     heartbeat timeout.
//
// An empty log has no members, and every other log is longer. An empty server's ID is known only to the leader of a
// cluster that adds the server or bootstraps with it.

var (
	errSender   = errors.New("the sender is not a member of this node's cluster")
	errHandOver = errors.New("only the leader hands leadership over")
)

// admits tells whether to pass another node's request to Raft. If not, admits sees that the request is answered.
func (n *Node) admits(rpc raft.RPC) bool {
	var from serverid.ID
	if command, ok := rpc.Command.(raft.WithRPCHeader); ok {
		header := command.GetRPCHeader()
		// Raft stores and compares votes by Addr, which is the sender's ID too: see peernet.Transport.
		if bytes.Equal(header.Addr, header.ID) || mutant.VoteByAddress {
			from = serverid.ID(header.ID)
		}
	}
	if from == "" || from == n.id || !n.mayLead(from, rpc.Command) {
		reject(rpc, errSender)
		return false
	}
	err := n.validate(rpc.Command)
	if err == nil && !mutant.NoComparison {
		err = n.checkApplied(from, rpc.Command)
	}
	if err != nil {
		n.rejectLog.Warn("a node's Raft request was refused", "from", from, "error", err)
		reject(rpc, errInvalidRequest)
		return false
	}
	switch req := rpc.Command.(type) {
	case *raft.AppendEntriesRequest:
		n.health.heard(from)
		n.noteLeaderTerm(from, req.Term)
		// Raft would also commit entries of this node beyond those that the leader has compared with its own.
		req.LeaderCommitIndex = min(req.LeaderCommitIndex, req.PrevLogEntry+uint64(len(req.Entries)))
		return true
	case *raft.InstallSnapshotRequest:
		n.health.heard(from)
		n.noteLeaderTerm(from, req.Term)
		go n.install(rpc, req) // ends with the request, or the transport
		return false
	case *raft.RequestVoteRequest:
		return n.admitsVote(rpc, from, req)
	case *raft.RequestPreVoteRequest:
		go n.handlePreVote(rpc, from, req)
		return false
	case *raft.TimeoutNowRequest:
		if n.LeaderID() != from {
			reject(rpc, errHandOver)
			return false
		}
		n.peers.HandedOver(n.raft.CurrentTerm() + 1)
		return true
	}
	reject(rpc, errSender)
	return false
}

// reject answers a request with an error. The bytes of a snapshot follow its request on the connection, so they are
// read first.
func reject(rpc raft.RPC, err error) {
	if rpc.Reader == nil {
		rpc.Respond(nil, err)
		return
	}
	go func() { // ends with the connection
		_, _ = io.Copy(io.Discard, rpc.Reader)
		rpc.Respond(nil, err)
	}()
}

// mayLead tells whether a server may lead this node in a request's term, by the rule above. It is true of requests that
// others than leaders send.
func (n *Node) mayLead(id serverid.ID, command any) bool {
	var term uint64
	switch req := command.(type) {
	case *raft.AppendEntriesRequest:
		term = req.Term
	case *raft.InstallSnapshotRequest:
		term = req.Term
	default:
		return true
	}
	if _, in := n.Member(id); in {
		return true
	}
	leader := n.LeaderID()
	if leader == id && term == n.raft.CurrentTerm() {
		return true
	}
	if leader != "" && leader != id && !n.health.isGone(leader) {
		return false
	}
	_, last := n.LastEntry()
	return term > last
}

// admitsVote lets Raft answer a vote request, unless its sender can't be a voter.
//
// Until a heartbeat timeout Raft refuses vote requests while it knows a leader, except for a leadership transfer. A
// leader whose process this node knows to be gone does not count as a leader, so its vote requests are marked as those
// of a transfer.
func (n *Node) admitsVote(rpc raft.RPC, from serverid.ID, req *raft.RequestVoteRequest) bool {
	switch {
	case n.Voter(from):
	case n.isMoreUpToDate(req.LastLogIndex, req.LastLogTerm):
		req.ID = nil // without an ID, Raft does not look for the candidate in its configuration
		req.LeadershipTransfer = false
	default:
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: n.header(), Term: n.raft.CurrentTerm()}, nil)
		return false
	}
	if n.health.isGone(n.LeaderID()) {
		req.LeadershipTransfer = true
	}
	if index, term := n.LastEntry(); req.LastLogTerm > term || req.LastLogTerm == term && req.LastLogIndex >= index {
		n.health.mayVote(from, time.Now(), n.opts.Heartbeat)
	}
	go n.vote(rpc, from, req) // ends with the request, or the transport
	return false
}

// vote lets Raft answer a vote request, and notes whether it has voted.
func (n *Node) vote(rpc raft.RPC, from serverid.ID, req *raft.RequestVoteRequest) {
	a := n.peers.CallLocal(raft.RPC{Command: req})
	resp, ok := a.Response.(*raft.RequestVoteResponse)
	n.health.voted(from, ok && a.Error == nil && resp.Granted, time.Now())
	rpc.Respond(a.Response, a.Error)
}

// handlePreVote tells a candidate whether this node would vote for it. It answers the pre-votes of election.go and
// those of Raft itself, by the same rules as votes.
func (n *Node) handlePreVote(rpc raft.RPC, from serverid.ID, req *raft.RequestPreVoteRequest) {
	resp := &raft.RequestPreVoteResponse{RPCHeader: n.header(), Term: n.raft.CurrentTerm()}
	defer func() { rpc.Respond(resp, nil) }()
	longer := n.isMoreUpToDate(req.LastLogIndex, req.LastLogTerm)
	if req.Term < resp.Term || !n.Voter(from) && !longer || n.hasLeader(from) {
		return
	}
	resp.Term = req.Term
	if index, term := n.LastEntry(); !longer && (req.LastLogIndex != index || req.LastLogTerm != term) {
		n.health.skipWait() // this node has the longer log
		return
	}
	resp.Granted = n.health.grantPreVote(n.id < from && !longer, n.opts.Heartbeat/2)
}

// hasLeader tells whether this node is the leader, or follows a leader other than the candidate, or has just voted for
// one. It checks whether that one's process is gone rather than wait until this node notices by itself.
func (n *Node) hasLeader(candidate serverid.ID) bool {
	leader := n.LeaderID()
	if leader == "" || n.health.isGone(leader) {
		leader = n.health.expectedLeader(time.Now(), n.opts.Heartbeat)
	}
	switch leader {
	case "", candidate:
		return false
	case n.id:
		return true
	}
	m, _ := n.Member(leader) // which may lead and be no member yet
	m.ID = leader
	if n.health.isGone(leader) || n.refused(n.Peer(m)) {
		n.health.lost(leader)
		return false
	}
	return true
}

// header is the RPC header of this node's own requests and answers.
func (n *Node) header() raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(n.id), Addr: []byte(n.id)}
}

// longer tells whether a log with the given last entry is longer than this node's.
func (n *Node) isMoreUpToDate(index, term uint64) bool {
	ownIndex, ownTerm := n.LastEntry()
	return term > ownTerm || term == ownTerm && index > ownIndex
}

// preVotes tells whether a majority of voters, including this node, would vote for this node in the next term.
func (n *Node) preVotes(ctx context.Context) bool {
	index, last := n.LastEntry()
	req := &raft.RequestPreVoteRequest{RPCHeader: n.header(), Term: n.raft.CurrentTerm() + 1,
		LastLogIndex: index, LastLogTerm: last}
	members := n.Members()
	answers := make(chan serverid.ID, len(members))
	asked := 0
	for _, m := range members {
		if !m.Voter || m.ID == n.id {
			continue
		}
		asked++
		go func() { // ends with the transport's time limit
			var resp raft.RequestPreVoteResponse
			err := n.transport.RequestPreVote(raft.ServerID(m.ID), raft.ServerAddress(m.Address), req, &resp)
			if err != nil || !resp.Granted {
				answers <- ""
				return
			}
			answers <- m.ID
		}()
	}
	timeout := time.NewTimer(n.opts.Timing.PreVote)
	defer timeout.Stop()
	granted := []serverid.ID{n.id}
	for !Majority(members, granted...) {
		if asked == 0 {
			return false
		}
		select {
		case id := <-answers:
			asked--
			granted = append(granted, id)
		case <-timeout.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// What Raft is given to store
//
// Raft trusts a leader: it stores any entry, replaces entries that it has committed, and panics at a configuration that
// it can't decode, again at each start. So a member that has gone mad, or a forger, could end all nodes for good. What
// can be checked without knowing who was elected is checked here, before Raft gets the request. Package peernet bounds
// the sizes.

// errInvalidRequest is what a leader is told whose request must not be stored.
var errInvalidRequest = errors.New("the request is not what a leader of this program sends")

const (
	// MaxMembers bounds the servers of a configuration.
	MaxMembers = 64
	// maxConfiguration bounds the bytes of a configuration, of which MaxMembers servers take half at most.
	maxConfiguration = 64 << 10
	// maxTermsAhead bounds how far a request's term may be ahead of this node's. Terms count elections. Without a bound
	// a single request could bring the term to its greatest value, after which there is no election.
	maxTermsAhead = math.MaxUint32
)

// fits refuses a request to append entries or to install a snapshot that Raft would take and should not.
func (n *Node) validate(command any) error {
	switch req := command.(type) {
	case *raft.AppendEntriesRequest:
		return n.validateAppend(req)
	case *raft.InstallSnapshotRequest:
		return n.validateSnapshot(req)
	case *raft.RequestVoteRequest:
		return n.validateTerm(req.Term)
	}
	return nil
}

func (n *Node) validateTerm(term uint64) error {
	if own := n.raft.CurrentTerm(); term > own && term-own > maxTermsAhead {
		return fmt.Errorf("%w: term %d, when this node's is %d", errInvalidRequest, term, own)
	}
	return nil
}

func (n *Node) validateAppend(req *raft.AppendEntriesRequest) error {
	if err := n.validateTerm(req.Term); err != nil {
		return err
	}
	index, term := req.PrevLogEntry, req.PrevLogTerm
	for _, e := range req.Entries {
		switch {
		case e == nil:
			return fmt.Errorf("%w: an entry is missing", errInvalidRequest)
		case e.Index != index+1:
			return fmt.Errorf("%w: entry %d follows entry %d", errInvalidRequest, e.Index, index)
		case e.Term < term || e.Term > req.Term:
			return fmt.Errorf("%w: entry %d of term %d follows one of term %d, in term %d",
				errInvalidRequest, e.Index, e.Term, term, req.Term)
		}
		if err := validateEntry(e); err != nil {
			return fmt.Errorf("%w: entry %d: %w", errInvalidRequest, e.Index, err)
		}
		index, term = e.Index, e.Term
	}
	return nil
}

// readable tells whether a log entry can be read by whoever will have to.
func validateEntry(e *raft.Log) error {
	if len(e.Extensions) > 0 {
		return errors.New("it has extensions")
	}
	switch e.Type {
	case raft.LogCommand:
		return entry.Check(e.Data)
	case raft.LogConfiguration:
		return validateConfiguration(e.Data)
	case raft.LogNoop:
		return nil
	}
	return fmt.Errorf("its type is %d", e.Type)
}

func (n *Node) validateSnapshot(req *raft.InstallSnapshotRequest) error {
	if err := n.validateTerm(req.Term); err != nil {
		return err
	}
	switch committed := n.raft.CommitIndex(); {
	case req.SnapshotVersion != raft.SnapshotVersionMax:
		return fmt.Errorf("%w: a snapshot of version %d", errInvalidRequest, req.SnapshotVersion)
	case req.LastLogIndex < committed:
		return fmt.Errorf("%w: a snapshot of entry %d, when entry %d is committed",
			errInvalidRequest, req.LastLogIndex, committed)
	case req.LastLogTerm > req.Term:
		return fmt.Errorf("%w: a snapshot of term %d, in term %d", errInvalidRequest, req.LastLogTerm, req.Term)
	}
	if err := validateConfiguration(req.Configuration); err != nil {
		return fmt.Errorf("%w: a snapshot: %w", errInvalidRequest, err)
	}
	return nil
}

// validateConfiguration tells whether bytes are a configuration that Raft can decode and this program could have written.
func validateConfiguration(b []byte) (err error) {
	defer func() {
		if p := recover(); p != nil { // raft.DecodeConfiguration has no other way to say so
			err = fmt.Errorf("a configuration that can't be decoded: %v", p)
		}
	}()
	if len(b) > maxConfiguration { // decoded, it takes fifty times as much
		return fmt.Errorf("a configuration of %d bytes", len(b))
	}
	servers := raft.DecodeConfiguration(b).Servers
	if len(servers) > MaxMembers {
		return fmt.Errorf("a configuration of %d servers", len(servers))
	}
	voters := 0
	ids, addresses := map[raft.ServerID]bool{}, map[raft.ServerAddress]bool{}
	for _, s := range servers {
		switch {
		case !serverid.ID(s.ID).Valid():
			return fmt.Errorf("a configuration with the ID %.100q", s.ID)
		case s.Address == "" || len(s.Address) > 300:
			return fmt.Errorf("a configuration with the address %.100q", s.Address)
		case ids[s.ID] || addresses[s.Address]:
			return fmt.Errorf("a configuration that has %s, or its address %s, twice", s.ID, s.Address)
		case s.Suffrage == raft.Voter:
			voters++
		}
		ids[s.ID], addresses[s.Address] = true, true
	}
	if voters == 0 {
		return errors.New("a configuration without voters")
	}
	return nil
}
