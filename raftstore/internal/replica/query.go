package replica

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/base/wait"
	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Query selects one session or record to read.
type Query struct {
	In   state.Space
	ID   []byte
	Data bool // whether to return the value as well as the metadata
}

// Read looks up q in this node's state. The parameter now is the cluster's time in milliseconds. Read returns
// wire.NotOK if the item is missing or has expired.
//
// For a record (a Redis or memcached key) that has expired but is not deleted yet, Read returns batch.ErrRetry instead.
// A conditional write with an earlier timestamp may still be in flight. That write would revive the record after a
// client had seen it missing. The leader deletes expired records promptly, so the retry soon succeeds. Sessions have no
// conditional writes, so this does not apply to them.
func (r *Replica) Read(q Query, now uint64) (d state.Data, err error) {
	found := false
	if q.Data {
		d, found, err = r.State.Get(q.In, q.ID, now)
	} else {
		d, found, err = r.State.Have(q.In, q.ID, now)
	}
	if errors.Is(err, state.ErrClosed) { // The replica is being replaced, or the store is stopping.
		return d, wire.Disconnected
	}
	if err != nil || found {
		return d, err
	}
	if q.In != state.Sessions {
		if _, ending, err := r.State.Have(q.In, q.ID, 0); err != nil || ending {
			return d, cmp.Or(err, batch.ErrRetry)
		}
	}
	return d, wire.NotOK
}

// A QueryAll selects several records to read atomically.
type QueryAll struct {
	Names []state.Name
	How   store.How
}

// Changes returns the names of the records if the client intends to change them after the read, and otherwise nil.
func (q QueryAll) Changes() []state.Name {
	if q.How&store.ToChange == 0 {
		return nil
	}
	return q.Names
}

// ReadAll reads the records in q atomically from this node's state. Like Read, it returns batch.ErrRetry if a record
// has expired but has not been deleted yet. In that case it still returns the other records.
func (r *Replica) ReadAll(q QueryAll, now uint64) ([]state.Data, error) {
	all, ending, err := r.State.GetAll(q.Names, q.How&store.Values != 0, store.MaxRead, now)
	switch {
	// The state is closed because this node is replacing its Raft server or shutting down.
	case errors.Is(err, state.ErrClosed):
		return all, wire.Disconnected
	case err == nil && ending:
		return all, batch.ErrRetry
	}
	return all, err
}

// The pause between two checks of awaitLogTime doubles from minLogTimePoll to maxLogTimePoll.
const (
	minLogTimePoll = time.Millisecond
	maxLogTimePoll = 64 * time.Millisecond
)

// ReadAllAsLeader is like ReadAll, but a leader first deletes the records that have expired by now, instead of
// returning batch.ErrRetry. A retry would use a later time, by which another of thousands of records has expired, and
// so might never succeed. ReadAllAsLeader returns batch.ErrRetry if the deletion is not applied before ctx is done or
// Timing.QuorumCheck has passed, or if this node stops leading.
//
// The caller has confirmed the leadership, and has read the clock for now, after the read arrived. The read stays
// linearizable although it does neither again:
//
//  1. The result is one committed state, which includes the state at the confirmation. This node has applied it as
//     the leader, so no later read can see an older state.
//  2. A log entry has deleted each record that is reported as expired, so no write in flight can revive the record.
//  3. Each record that is returned was alive at now. It may have expired during the wait, but no client has seen that,
//     because no entry has deleted the record yet.
func (r *Replica) ReadAllAsLeader(ctx context.Context, q QueryAll, now uint64) ([]state.Data, error) {
	term := r.Serving.Load()
	all, err := r.ReadAll(q, now)
	if err != batch.ErrRetry {
		return all, err
	}
	if mutant.ExpireBeforeDeletion {
		return all, nil
	}
	if !r.awaitLogTime(ctx, term, now) {
		return nil, batch.ErrRetry
	}
	all, err = r.ReadAll(q, now)
	if !r.leadsIn(term) {
		return nil, batch.ErrRetry
	}
	return all, err
}

// awaitLogTime waits until this node, which leads in term, has applied an entry with a timestamp of at least now. It
// reports whether that has happened. It proposes an empty entry only while no other entry is on its way, so waiting
// reads do not fill the queue of a leader that cannot commit.
func (r *Replica) awaitLogTime(ctx context.Context, term, now uint64) bool {
	ctx, cancel := context.WithTimeout(ctx, r.settings.Timing.QuorumCheck)
	defer cancel()
	for pause := minLogTimePoll; r.leadsIn(term); pause = min(2*pause, maxLogTimePoll) {
		if stamp, _ := r.State.Clock(); stamp >= now {
			return true
		}
		if r.Batcher.IsIdle() {
			r.Batcher.Propose(nil)
		}
		if !wait.For(ctx, pause) {
			break
		}
	}
	return false
}
