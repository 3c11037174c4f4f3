package state

import (
	"errors"
	"fmt"

	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// A flush cannot free the pages of a damaged value that is out of line, because only its first page says how many they
// are. It unlinks such a value instead, which leaks the pages until the file is reopened or replaced. The invariants
// are:
//
//  1. Only a value that is being deleted is unlinked, so a transient read error destroys no live value.
//     Test: TestTouchDuringReadError.
//  2. The key leaves the file and its sum in the same transaction, so it never returns.
//     Tests: TestRemovalRepairsDamagedValue, TestDamagedLoginExpires.
//  3. No freelist is stored while pages are leaked, because an incomplete list makes the file invalid. That holds from
//     the first attempt to commit, because a commit that has failed may still have changed the file.
//     Tests: TestRemovalRepairsDamagedValue, TestDamagedLoginExpires, TestUnlinkOnFullDisk.
//  4. The flush waits for disk space before it commits. After a failed commit, bbolt would scan the damaged file, and
//     crash. Test: TestUnlinkOnFullDisk.

// deleteItem deletes the item with the given key, and unlinks it if it is damaged.
func (set *flushSet) deleteItem(items *summedBucket, key []byte) error {
	err := items.Delete(key)
	if !errors.Is(err, boltfile.ErrNotDeleted) {
		return err
	}
	set.unlinked = err
	items.bucket.Tx().DB().NoFreelistSync = true
	return boltfile.Unlink(items.bucket, key) // Delete has already adjusted the sum.
}

// checkRoomToUnlink returns an error if set has unlinked a value in tx, and the disk is too full to commit tx. path is
// the path of the state file.
func (set *flushSet) checkRoomToUnlink(tx *bbolt.Tx, path string) error {
	if set.unlinked == nil {
		return nil
	}
	const pagesPerNode = 3 // This is the size of the largest leaf.
	stats := tx.Stats()
	needed := stats.GetNodeCount() * pagesPerNode * int64(tx.DB().Info().PageSize)
	for _, w := range set.writes {
		needed += flushAmplification * int64(len(w.value))
	}
	room, err := boltfile.Preallocate(path, needed, tx.DB().Stats())
	if room < needed && fsutil.IsDiskFull(err) {
		return err
	}
	return nil
}

// noteUnlinked records the leak and reports the damage, if set has unlinked a value. The caller must hold flushMu.
func (m *Machine) noteUnlinked(set *flushSet) {
	if set.unlinked != nil {
		m.leaky = m.db
		m.damage.note(fmt.Errorf("state file %s: %w", m.path, set.unlinked))
	}
}
