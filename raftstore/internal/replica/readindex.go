package replica

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
)

// A ReadIndex is what a read has to see: what was applied up to a log entry, but for what has expired by a time, of the
// leader's log clock.
type ReadIndex struct {
	Index, Time uint64
	Level       int    // the cluster's level, as of Index or later; 0 if the leader's release does not report it
	Hash        uint64 // is the leader's running hash as of Index, or 0
}

// ReadIndex is what a node must have reached to answer a read that arrived before the call. The leader gives it to a
// follower. Whatever the leader's own reads wait for, the follower's may be linearizable.
func (r *Replica) ReadIndex(ctx context.Context) (ReadIndex, error) {
	if err := r.ConfirmLeadership(ctx); err != nil {
		return ReadIndex{}, err
	}
	return r.currentReadIndex(), nil
}

// readNow is the read index of a leader that has made sure that it leads.
func (r *Replica) currentReadIndex() ReadIndex {
	at := r.State.Checkpoint(math.MaxUint64)
	return ReadIndex{Index: at.Index, Hash: at.Hash, Time: r.Clock.Read(), Level: r.State.Level()}
}

// quorumCheckTimeout is how long one round of questions may take.
const quorumCheckTimeout = time.Second

// Confirm returns nil when this node may answer a read that arrived before the call, batch.ErrRetry when it does not
// lead.
func (r *Replica) ConfirmLeadership(ctx context.Context) error {
	// In this order: the term of a leader that has become the only voter since may have been over before that.
	alone := r.Raft.SoleVoter()
	if !r.Leads() {
		return batch.ErrRetry
	}
	if alone || mutant.NoQuorumCheck {
		return nil
	}
	_, err := r.reads.wait(ctx)
	return err
}

// verifyLeadership makes sure that this node is still the leader.
//
// A read may be answered from this node's state when, after the read arrived, a majority of voters (this node among
// them) said that their current term is the one in which this node leads: a voter persists its term before it grants a
// vote, so nobody can have been elected in a later term before that majority answered, and every write acknowledged
// before the read arrived was applied here first. raft.VerifyLeader promises less in 1.7.3: it counts answers of
// nonvoters, and answers to questions asked before the call.
func (r *Replica) verifyLeadership(ctx context.Context) error {
	term := r.Serving.Load()
	if !r.Leads() {
		return batch.ErrRetry
	}
	bounded, cancel := context.WithTimeout(ctx, r.settings.Timing.QuorumCheck)
	defer cancel()
	if r.settings.Hooks.BeforeQuorumCheck != nil {
		r.settings.Hooks.BeforeQuorumCheck()
	}
	begun := time.Now()
	defer func() { r.settings.Observer.ObserveQuorumCheck(time.Since(begun)) }()
	servers := r.Raft.Members()
	answers := make(chan bool, len(servers))
	voters, agree := 0, 0
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		if s.ID == r.ID {
			agree++
			continue
		}
		defer r.peers.Term(bounded, r.Raft.Peer(s), func(t uint64, err error) { answers <- err == nil && t == term })()
	}
	for asked := voters - agree; agree <= voters/2; asked-- {
		if asked == 0 {
			return batch.ErrRetry
		}
		select {
		case ok := <-answers:
			if ok {
				agree++
			}
		case <-r.Context.Done():
			return batch.ErrRetry
		case <-bounded.Done():
			return cmp.Or(ctx.Err(), batch.ErrRetry)
		}
	}
	if !r.Leads() || r.Serving.Load() != term {
		return batch.ErrRetry
	}
	return nil
}

// LeaderReadIndex asks the leader what a read has to see that arrived before the call. Reads share a question.
func (r *Replica) LeaderReadIndex(ctx context.Context) (ReadIndex, error) { return r.indexes.wait(ctx) }

// requestReadIndex asks the leader for its read index. A node that is known to differ from its leader gets no read index, so it
// is not ready and does not answer from its own state.
func (r *Replica) requestReadIndex(ctx context.Context) (ReadIndex, error) {
	leader, ok := r.Raft.Leader()
	if !ok || r.Raft.Conflict() != nil {
		return ReadIndex{}, batch.ErrRetry
	}
	bounded, cancel := context.WithTimeout(ctx, 2*r.settings.Timing.QuorumCheck)
	defer cancel()
	index, err := r.peers.Index(bounded, leader, r.TermProof())
	if err != nil {
		return ReadIndex{}, cmp.Or(ctx.Err(), batch.ErrRetry)
	}
	own := r.State.Checkpoint(index.Index)
	if own.Index == index.Index && own.Hash != 0 && index.Hash != 0 && own.Hash != index.Hash &&
		!mutant.NoComparison {
		return ReadIndex{}, batch.ErrRetry
	}
	return index, nil
}
