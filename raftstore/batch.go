package raftstore

import (
	"context"
	"errors"

	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

var _ store.Batcher = (*Store)(nil)

// Batches implements [store.Batcher]. A change of a record that depends on what the record is like stays by itself: it
// may have to wait for another node's turn, or be sealed again.
func (s *Store) Batches(r *store.Request) bool {
	return r.Op.Reads() || r.Op.Changes() && r.If.If == wire.Always && !r.KeepExpiry
}

// Batch implements [store.Batcher]. Reads share one question to other nodes. Changes go to the leader in one message,
// and into one log entry.
func (s *Store) Batch(ctx context.Context, rs []*store.Request) []store.Result {
	results := make([]store.Result, len(rs))
	for i := range results {
		results[i].Err = store.ErrAlone
	}
	if len(rs) > 0 && rs[0].Op.Changes() {
		s.changeBatch(ctx, rs, results)
	} else {
		s.readBatch(ctx, rs, results)
	}
	return results
}

// changeBatch sets the results of the changes that it has carried out, or may have.
func (s *Store) changeBatch(ctx context.Context, rs []*store.Request, results []store.Result) {
	ops, _ := s.operations(rs)
	if len(ops) == 0 {
		return
	}
	done, err := s.writeAll(ctx, ops)
	if errors.Is(err, errFull) { // for those that store something
		return
	}
	for i := range ops {
		if i >= len(done) || done[i].Status != state.SealAgain {
			results[i] = resultOf(done, i, err)
		}
	}
}

// maxReadBatchBytes: a batch reads no further values when it has so many bytes.
const maxReadBatchBytes = 256 << 10

// readBatch sets the results of the reads that this node can answer from its own state.
func (s *Store) readBatch(ctx context.Context, rs []*store.Request, results []store.Result) {
	type finding struct {
		d   state.Data
		err error
	}
	found, now := make([]finding, 0, len(rs)), uint64(0)
	err := s.serveRead(ctx, readRequest{
		readLocal: func(n *node, at uint64) error {
			found, now = found[:0], at
			for bytes := 0; len(found) < len(rs) && bytes < maxReadBatchBytes; {
				var f finding
				q, err := queryOf(rs[len(found)])
				if f.err = err; err == nil {
					f.d, f.err = n.Read(q, now)
				}
				found, bytes = append(found, f), bytes+len(f.d.Bytes)
			}
			return nil
		},
		readStale:       func(*node, uint64, bool) error { return store.ErrAlone },
		forwardToLeader: func(context.Context, *node, peernet.Peer) error { return store.ErrAlone },
	})
	for i := range rs {
		switch {
		case err != nil:
			results[i].Err = err
		case i >= len(found):
		case found[i].err == nil:
			results[i] = s.readResult(rs[i], &found[i].d, now)
		case found[i].err == wire.NotOK:
			results[i].Err = wire.NotOK
		}
	}
}
