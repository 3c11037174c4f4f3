package access

import (
	"crypto/sha256"
	"encoding/binary"
)

// This file keeps a restricted client from using another client's request IDs, even if it learns them. The ID of its
// client session is derived from its name: the low tagBits bits are a hash of the other bits and the name. Every node
// can therefore check an ID without storing anything.

const (
	tagBits = 20
	tagMask = 1<<tagBits - 1
)

// ClaimSession returns the ID for a new client session of this client, derived from the random number id.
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
