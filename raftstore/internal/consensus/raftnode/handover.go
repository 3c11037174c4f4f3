package raftnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/format/serverid"
)

// Handing leadership over
//
// A leader asks a voter to campaign (Raft thesis, section 3.10). That voter is elected if its log has all that the
// others have. So the leader takes no entries from when the successor has the last one until it leads.
//
// hashicorp/raft has a transfer of its own, which is not used. It counts an entry of the successor only when this
// leader has synced the entry too (see package raftlog), so that a leader with a slow disk never gets to its end in
// time. It can also begin and not end, and refuses entries meanwhile (hashicorp/raft#696).

const (
	// handOverTicks is the time limit for the successor to have the last entry, in heartbeat timeouts. No entry is
	// taken for as long.
	handOverTicks = 2
	// takeOverTicks is the time limit for the successor to lead, which has to store its term and its vote before.
	takeOverTicks = 10
	// handOverPause is the pause between two looks at the successor's log.
	handOverPause = 2 * time.Millisecond
)

var errBehind = errors.New("it does not get the newest entries in time, so its disk or the network is slow")

// HandOver has a voter lead in this node's place, and returns when it does. The voter must have applied an entry of
// this leader's term. Propose waits meanwhile.
func (n *Node) HandOver(ctx context.Context, to Member) error {
	n.proposeMu.Lock()
	defer n.proposeMu.Unlock()
	if err := n.handOver(ctx, to); err != nil {
		return fmt.Errorf("leadership was not handed over to %s: %w", to.ID.Name(), err)
	}
	return nil
}

func (n *Node) handOver(ctx context.Context, to Member) error {
	term := n.Term()
	if !n.leadsIn(term) {
		return ErrNotLeader
	}
	if err := n.awaitLog(ctx, to, term); err != nil {
		return err
	}
	// What follows can't be taken back, also when who asked for it is gone, as a follower that is to lead itself: it
	// drops its connection to this leader. An entry that was taken too early would cost the successor its votes.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), takeOverTicks*n.opts.Heartbeat)
	defer cancel()
	req := &raft.TimeoutNowRequest{RPCHeader: n.header()}
	err := n.within(ctx, func() error {
		return n.transport.TimeoutNow(raft.ServerID(to.ID), raft.ServerAddress(to.Address), req,
			new(raft.TimeoutNowResponse))
	})
	if err != nil {
		return err
	}
	for {
		changed := n.LeaderChanged()
		switch leader := n.following(); leader {
		case to.ID:
			return nil
		case "", n.id:
		default:
			return fmt.Errorf("%s leads instead", leader.Name())
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return errors.New("it does not lead in time")
		case <-n.ctx.Done():
			return ErrStopped
		}
	}
}

// awaitLog waits until a member's log has this leader's last entry. The answer to a heartbeat says where it ends,
// whether or not this node has synced its own entries.
func (n *Node) awaitLog(ctx context.Context, to Member, term uint64) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTicks*n.opts.Heartbeat)
	defer cancel()
	// Raft may still have to give indexes to entries that it has accepted. It has done so when a majority has answered.
	if err := n.within(ctx, func() error { return n.raft.VerifyLeader().Error() }); err != nil {
		return err
	}
	for {
		var resp raft.AppendEntriesResponse
		err := n.within(ctx, func() error {
			return n.transport.AppendEntries(raft.ServerID(to.ID), raft.ServerAddress(to.Address),
				&raft.AppendEntriesRequest{RPCHeader: n.header(), Term: term}, &resp)
		})
		switch {
		case err != nil:
			return err
		case !n.leadsIn(term):
			return ErrNotLeader
		case resp.LastLog >= n.raft.LastIndex():
			return nil
		}
		select {
		case <-time.After(handOverPause):
		case <-ctx.Done():
			return errBehind
		case <-n.ctx.Done():
			return ErrStopped
		}
	}
}

// within calls f, which ends with the transport's time limit, and waits for it as long as ctx lasts and the node runs.
func (n *Node) within(ctx context.Context, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return errors.New("it does not answer in time")
	case <-n.ctx.Done():
		return ErrStopped
	}
}

// A newLeader leads in a term that Raft has not entered yet, because it has to store the term before. While the disk is
// slow, clients' requests need not wait for that.
type newLeader struct {
	id   serverid.ID
	term uint64
}

// hears notes that a server which may lead this node has sent a request as the leader of a term.
func (n *Node) noteLeaderTerm(from serverid.ID, term uint64) {
	if term <= n.raft.CurrentTerm() {
		return
	}
	if was := n.newest.Load(); was == nil || was.term < term {
		n.newest.Store(&newLeader{from, term})
		n.NotifyLeaderChanged()
	}
}

// following is the newest leader that this node has heard of, empty when there is none. Raft may not follow it yet.
func (n *Node) following() serverid.ID {
	if l := n.newest.Load(); l != nil && l.term > n.raft.CurrentTerm() {
		return l.id
	}
	return n.LeaderID()
}
