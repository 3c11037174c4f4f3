package replica

import (
	"cmp"
	"errors"

	"github.com/distcache/distcache/raftstore/internal/replica/batch"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// A Query is a read.
type Query struct {
	In   state.Space
	ID   []byte
	Data bool // wanted, not only whether the session or record is there
}

// Read answers from this node's state. What has expired by now is not there.
//
// A log entry under way may have an earlier stamp than now. So a STORE on condition that a record is there could still
// succeed, and the record would be back after somebody heard that it was gone. Until an entry's stamp has ended the
// record, which the leader sees to at once, the error is batch.ErrRetry. For a session nothing of the kind can happen.
func (r *Replica) Read(q Query, now uint64) (d state.Data, err error) {
	found := false
	if q.Data {
		d, found, err = r.State.Get(q.In, q.ID, now)
	} else {
		d, found, err = r.State.Have(q.In, q.ID, now)
	}
	if errors.Is(err, state.ErrClosed) { // the node gives way to another one, or the store ends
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

// A QueryAll is a read of several records as they are at one moment.
type QueryAll struct {
	Names []state.Name
	How   store.How
}

// Changes are the records that are about to be changed.
func (q QueryAll) Changes() []state.Name {
	if q.How&store.ToChange == 0 {
		return nil
	}
	return q.Names
}

// ReadAll answers from this node's state. With batch.ErrRetry, for the same reason as Read's, it gives the records that
// are there all the same.
func (r *Replica) ReadAll(q QueryAll, now uint64) ([]state.Data, error) {
	all, ending, err := r.State.GetAll(q.Names, q.How&store.Values != 0, store.MaxRead, now)
	switch {
	case errors.Is(err, state.ErrClosed): // the node gives way to another one, or the store ends
		return all, wire.Disconnected
	case err == nil && ending:
		return all, batch.ErrRetry
	}
	return all, err
}
