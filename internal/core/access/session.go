package access

import (
	"crypto/sha256"
	"encoding/binary"
)

// This file ties the client sessions of a restricted client to its name, so that it cannot use another client's request
// IDs even if it learns them. The low tagBits of such a client session's ID are a hash of the other bits and the name.
// Nothing is stored, so every node can check an ID.

const (
	tagBits = 20
	tagMask = 1<<tagBits - 1
)

// ClaimSession turns the random number id into the ID of a new client session of this client.
func (r *Rights) ClaimSession(id uint64) uint64 {
	if r.Unrestricted() {
		return id
	}
	id &^= tagMask
	sum := sha256.Sum256(append(binary.BigEndian.AppendUint64(nil, id), r.client.name...))
	return id | binary.BigEndian.Uint64(sum[:])&tagMask
}

// OwnsSession reports whether the client may use the client session with the given ID, which is not 0.
func (r *Rights) OwnsSession(id uint64) bool {
	if r.Unrestricted() || r.client.session.Load() == id {
		return true
	}
	owns := r.ClaimSession(id) == id
	if owns {
		r.client.session.Store(id)
	}
	return owns
}
