package replica

import (
	"cmp"
	"errors"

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
	if q.In == state.Records {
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
