package sealer

import (
	"errors"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// slack is how much later than this node thinks an item may come to expire: the leader's stamp decides.
const expirySlack = 15 * time.Second

// Expiry is when something expires at the latest that is stored now with a timeout, in ms since 1970.
func (s *Sealer) Expiry(timeout time.Duration) uint64 {
	now := s.Replica().Clock.Read()
	if now == 0 { // nothing was heard of the log's time yet
		now = uint64(s.WallClock().UnixMilli())
	}
	return now + uint64((timeout+expirySlack)/time.Millisecond)
}

// Seal seals what an operation has in the clear for clients, if the cluster seals. The error is batch.ErrRetry until
// that is known.
func (s *Sealer) Seal(op *entry.Op) error {
	if !op.Stores() {
		return nil
	}
	seals, err := s.Seals()
	if err != nil || !seals {
		return err
	}
	switch op.Kind {
	case entry.Add:
		op.Data, err = s.seal(state.Sessions, wire.TypeString, op.ID, op.Data, op.Timeout)
		op.Sealed = true
	case entry.Store:
		op.Data, err = s.seal(state.Records, wire.TypeString, op.ID, op.Data, op.Timeout)
		op.Sealed = true
	case entry.Change:
		data := make([]byte, 0, len(op.Data)+seal.Overhead) // enough for one value
		for p := range entry.Parts(op.Data) {
			if p.Do == wire.DoStore {
				timeout := uint64(p.Timeout / time.Millisecond)
				if p.Value, err = s.seal(state.Database(p.DB), p.Type, p.Key, p.Value, timeout); err != nil {
					return err
				}
				p.Sealed = true
			}
			data = entry.AppendPart(data, &p)
		}
		op.Data = data
	}
	return err
}

// seal seals the data of a session or record that is stored with a timeout in ms.
func (s *Sealer) seal(in state.Space, t wire.Type, id, data []byte, timeout uint64) ([]byte, error) {
	expiry := s.Expiry(time.Duration(timeout) * time.Millisecond)
	if in != state.Sessions && entry.Lasts(timeout) {
		expiry = seal.Forever
	}
	sealed, err := s.keys.Seal(make([]byte, 0, len(data)+seal.Overhead), namespace(in, t), id, data, expiry)
	if err != nil {
		return nil, err
	}
	if ok, _ := seal.Covers(sealed, expiry); !ok { // the state machine would refuse that again and again
		s.warnLog.Warn("a session can't be stored: the seal key begins long after the log's time")
		return nil, wire.Disconnected
	}
	return sealed, nil
}

// SealUntil seals the data of a session or record that comes with its expiry. No session lives longer than an ADD can
// ask for, whatever its expiry.
func (s *Sealer) SealUntil(in state.Space, t wire.Type, id, data []byte, expiry uint64) ([]byte, error) {
	if longest := s.Expiry(wire.MaxTimeout); expiry > longest {
		expiry = longest
		if in != state.Sessions {
			expiry = seal.Forever
		}
	}
	return s.keys.Seal(nil, namespace(in, t), id, data, expiry)
}

// namespace is what sealed data say of where they belong, so that nobody can put them elsewhere.
func namespace(in state.Space, t wire.Type) byte { return byte(in) + byte(t)*32 }

// Open gives an item's data as its client has stored them. A session that can't be opened is not there: its client
// makes a full handshake. For a record that is an error: whoever hears that it is not there would make another one.
func (s *Sealer) Open(in state.Space, id []byte, d *state.Data) ([]byte, error) {
	if !d.Sealed {
		return d.Bytes, nil
	}
	err := seal.ErrNoKey
	if s.keys != nil {
		var data []byte
		if data, err = s.keys.Open(nil, namespace(in, d.Type), id, d.Bytes); err == nil {
			return data, nil
		}
	}
	if errors.Is(err, seal.ErrForgotten) { // which may be: it is about to expire
		return nil, wire.NotOK
	}
	s.noteUnopened(d.Bytes, err)
	if in != state.Sessions {
		return nil, wire.Disconnected
	}
	return nil, wire.NotOK
}

// noteUnopened logs why data can't be opened: now and then for each ring that this node does not have.
func (s *Sealer) noteUnopened(sealed []byte, why error) {
	ring, err := seal.RingOf(sealed)
	if err != nil || !errors.Is(why, seal.ErrNoKey) {
		s.warnLog.Warn("sealed data can't be opened", "error", why)
		return
	}
	s.warnLog.WarnOf(ring.String(), "data are sealed with a ring of keys that this node does not have: such sessions "+
		"are not there for its clients, and reading such records is an error", "ring", ring)
}
