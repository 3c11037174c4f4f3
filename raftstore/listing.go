package raftstore

import (
	"cmp"
	"context"
	"encoding/hex"
	"math"
	"slices"
	"time"

	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// A Session describes one stored session, for inspection by an operator.
type Session struct {
	ID      string    `json:"id"` // the session ID, in hex
	Expires time.Time `json:"expires"`
	Size    int       `json:"size"` // the size of the data in bytes
	Sealed  bool      `json:"sealed,omitempty"`
	Data    string    `json:"data,omitempty"` // the session data, in hex; empty unless requested
}

// Session describes the session with the given id, and includes its data if withData is true. The read is linearizable
// regardless of Config.Reads.
//
// Session returns wire.NotOK if the session does not exist, ErrNoLeader if there is no leader, and ErrRefused if this
// node cannot decrypt the requested data.
func (s *Store) Session(ctx context.Context, id []byte, withData bool) (Session, error) {
	if err := codec.CheckID(id); err != nil {
		return Session{}, err
	}
	var found Session
	err := s.inspect(ctx, func(n *node, now uint64) (err error) {
		found, err = s.lookUp(n, id, now, withData)
		return err
	})
	if err != nil {
		return Session{}, err
	}
	return found, nil
}

// List returns at most limit sessions whose IDs begin with prefix, sorted by ID. more reports whether further sessions
// match. List sees all writes that were acknowledged before the call.
func (s *Store) List(ctx context.Context, prefix []byte, limit int, withData bool) (list []Session, more bool,
	err error) {
	err = s.inspect(ctx, func(n *node, now uint64) (err error) {
		list, more, err = s.listSessions(n, prefix, now, limit, withData)
		return err
	})
	if err != nil {
		return nil, false, err
	}
	return list, more, nil
}

func (s *Store) listSessions(n *node, prefix []byte, now uint64, limit int, withData bool) (list []Session, more bool,
	err error) {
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
		case err == wire.NotOK: // The session was deleted after it was listed.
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
			return one, refuse("the session data is encrypted, and this node cannot decrypt it")
		}
		one.Data = hex.EncodeToString(data)
	}
	return one, nil
}
