package raftstore

import (
	"cmp"
	"context"
	"encoding/hex"
	"math"
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// A Session is what an operator may ask about one.
type Session struct {
	ID      string    `json:"id"` // in hex
	Expires time.Time `json:"expires"`
	Size    int       `json:"size"` // of the data
	Sealed  bool      `json:"sealed,omitempty"`
	Data    string    `json:"data,omitempty"` // in hex; only if they were asked for
}

// Session looks a session up. What it sees is linearizable, whatever Config.Reads says. Without that session the error
// is wire.NotOK, without a leader ErrNoLeader, and ErrRefused when the data were asked for and this node can't open
// them.
func (s *Store) Session(ctx context.Context, id []byte, withData bool) (Session, error) {
	if err := wire.CheckID(id); err != nil {
		return Session{}, err
	}
	n, now, err := s.upToDateNode(ctx)
	if err != nil {
		return Session{}, err
	}
	return s.lookUp(n, id, now, withData)
}

// List gives the sessions whose ids begin with a prefix, by id, and at most so many of them. more tells that there
// are others. It sees at least the writes that were acknowledged before the call.
func (s *Store) List(ctx context.Context, prefix []byte, limit int, withData bool) (list []Session, more bool,
	err error) {
	n, now, err := s.upToDateNode(ctx)
	if err != nil {
		return nil, false, err
	}
	limit = min(max(limit, 0), math.MaxInt-1)
	ids, err := n.State.List(state.Sessions, prefix, now, limit+1)
	if err != nil {
		return nil, false, err
	}
	if more = len(ids) > limit; more {
		ids = ids[:limit]
	}
	for _, id := range ids {
		switch one, err := s.lookUp(n, id, now, withData); {
		case err == wire.NotOK: // it has gone meanwhile
		case err != nil:
			return nil, false, err
		default:
			list = append(list, one)
		}
	}
	slices.SortFunc(list, func(a, b Session) int { return cmp.Compare(a.ID, b.ID) })
	return list, more, nil
}

func (s *Store) lookUp(n *node, id []byte, now uint64, withData bool) (one Session, err error) {
	d, err := n.Read(replica.Query{In: state.Sessions, ID: id, Data: true}, now)
	if err != nil {
		return one, err
	}
	one = Session{ID: hex.EncodeToString(id), Expires: time.UnixMilli(int64(d.Expiry) - n.logTimeAhead()).UTC(),
		Size: len(d.Bytes), Sealed: d.Sealed}
	if d.Sealed {
		one.Size -= seal.Overhead
	}
	if withData {
		data, err := s.sealing.Open(state.Sessions, id, &d)
		if err != nil {
			return one, refuse("the data are sealed, and this node can't open them")
		}
		one.Data = hex.EncodeToString(data)
	}
	return one, nil
}
