package offline

import (
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/seal"
)

// A SealRing describes one key ring in a key file. A key ring is one generation of encryption keys, and has one key per
// epoch. A SealRing contains no secrets.
type SealRing struct {
	ID          string        // ID identifies the ring, for example to [DropSealRing].
	Fingerprint string        // Fingerprint identifies the ring's keys without revealing them.
	Epoch       time.Duration // Epoch is the duration of the ring's epochs.
	Until       time.Time     // Until is the time at which the current epoch ends.
}

func describeRing(r seal.RingInfo) SealRing {
	return SealRing{ID: r.ID.String(), Fingerprint: r.Fingerprint, Epoch: r.Epoch, Until: r.Until}
}

// CreateSealKey creates a key file for raftstore.Config.Seal at path. The file holds one key ring, whose key rotates
// once per epoch.
func CreateSealKey(path string, epoch time.Duration) (SealRing, error) {
	ring, err := seal.Create(path, epoch, time.Now())
	if err != nil {
		return SealRing{}, err
	}
	return describeRing(ring), nil
}

// AddSealRing adds a key ring to the key file at path. The cluster encrypts with the new ring once all nodes have
// loaded it; see raftstore.Store.ReloadSeal.
func AddSealRing(path string, epoch time.Duration) (SealRing, error) {
	ring, err := seal.Add(path, epoch, time.Now())
	if err != nil {
		return SealRing{}, err
	}
	return describeRing(ring), nil
}

// MergeSealKey copies the key rings of the key file at from into the key file at path, so that the data that were
// encrypted with either file can be read. The newest ring of path remains its newest ring.
func MergeSealKey(path, from string) error { return seal.Merge(path, from) }

// DropSealRing removes a key ring from the key file at path. A running node writes the ring back if its stored
// items need it. Any other data that is encrypted with the ring, such as a backup, can no longer be read.
func DropSealRing(path, ring string) error {
	id, err := seal.ParseRing(ring)
	if err != nil {
		return err
	}
	return seal.Drop(path, id)
}

// ShowSealKey describes the key rings in the key file at path, without revealing any keys.
func ShowSealKey(path string) ([]SealRing, error) {
	found, err := seal.Show(path)
	var rings []SealRing
	for _, ring := range found {
		rings = append(rings, describeRing(ring))
	}
	return rings, err
}
