package sealer

import (
	"time"

	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/wire"
)

// This file encrypts the commands that a follower relays to the leader, and their results; see package forward. They
// contain values, which must not travel between nodes in plaintext. A relayed message starts with one of these bytes.
const (
	relayedPlain byte = iota
	relayedSealed
)

// relayID takes the place of an item's ID. No item can be mistaken for a relayed message, because sessions never have
// the type typeMessage.
var relayID = []byte("relay")

// SealRelayed returns the form in which data is sent to another member. It returns batch.ErrRetry until this node knows
// whether the cluster encrypts its data.
func (s *Sealer) SealRelayed(data []byte) ([]byte, error) {
	var seals bool
	var err error
	form := relayedPlain
	if s.HasKey() {
		seals, err = s.Seals()
	}
	if seals {
		form = relayedSealed
		data, err = s.seal(state.Sessions, typeMessage, relayID, data, uint64(messageTimeout/time.Millisecond))
	}
	if err != nil {
		return nil, err
	}
	return append([]byte{form}, data...), nil
}

// OpenRelayed returns the data that another member has passed to [Sealer.SealRelayed].
func (s *Sealer) OpenRelayed(message []byte) ([]byte, error) {
	if len(message) == 0 || message[0] > relayedSealed {
		return nil, wire.Corrupt
	}
	d := state.Data{Bytes: message[1:], Sealed: message[0] == relayedSealed, Type: typeMessage}
	return s.Open(state.Sessions, relayID, &d)
}
