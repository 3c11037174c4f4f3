package sealer

import (
	"bytes"

	"github.com/distcache/distcache/raftstore/internal/format/seal"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/state"
)

// Keyless records
//
// A record is keyless if it has outlived its encryption key. Versions up to 0.9.0 store such records when they restore
// a backup after a clock jump. A keyless record reads as missing, but the state machine still has it, so every attempt
// to create it again would end in a conflict. Therefore a node that reads a keyless record deletes it (read repair).
//
//  1. A record is deleted only if the log time has passed the end of its key, so that all nodes erase that key. It is
//     not enough that this node's key file lacks the key.
//  2. The deletion is conditional on the record's version, so a concurrent write is never lost.
//  3. A read never waits for the deletion. If the queue is full or the deletion fails, the next read asks again.

// maxQueuedKeyless limits the number of keyless records that wait for their deletion.
const maxQueuedKeyless = 256

type keylessRecord struct {
	name    state.Name
	version uint64
}

// HasErasedKey reports whether this node has erased the key that encrypted the given data.
func (s *Sealer) HasErasedKey(sealed []byte) bool { return s.keys != nil && s.keys.Forgotten(sealed) }

// queueIfKeyless queues the deletion of the item d, if it is a keyless record.
func (s *Sealer) queueIfKeyless(in state.Space, id []byte, d *state.Data) {
	now, _ := s.Replica().State.Clock()
	end, expires := seal.KeyEnd(d.Bytes)
	isKeyless := expires && end <= now && now < d.Expiry
	if in == state.Sessions || !isKeyless {
		return
	}
	select {
	case s.keyless <- keylessRecord{state.Name{In: in, ID: bytes.Clone(id)}, d.Version}:
	default:
	}
}

// deleteKeylessLoop deletes the queued records until the replica stops.
func (s *Sealer) deleteKeylessLoop(n *replica.Replica) {
	for {
		select {
		case <-n.Context.Done():
			return
		case r := <-s.keyless:
			if err := s.Delete(n.Context, r.name, r.version); err == nil {
				s.warnLog.Warn("deleted a restored record that had outlived its seal key")
			}
		}
	}
}
