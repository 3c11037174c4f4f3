package raftlog

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/format/checksum"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/boltlog"
	"github.com/distcache/distcache/raftstore/internal/storage/walfile"
)

// Both backends drop a damaged last write without an error, because a crash can tear that write. After a clean stop no
// write is torn, so Close records the index of the last entry. The invariants are:
//
//  1. The log reaches at least to the recorded index. The record is reset before the newest entries are deleted.
//  2. The record is the last write to its bbolt file. If the file's newest meta page is damaged, bbolt's fallback to
//     the older one therefore loses no entry and no vote.
//  3. The record is written only from level.FileSums on, because older releases would not reset it.

// endKey is the stable store key for the index of the last entry at the last clean stop.
var endKey = []byte("LastIndexAtClose")

// recordEnd records the index of the last entry. A failure merely leaves the log as it would be after a crash.
func (d *disk) recordEnd() {
	if d.opts.RecordsEnd == nil || !d.opts.RecordsEnd() {
		return
	}
	if last, err := d.LastIndex(); err == nil && d.brokenErr() == nil {
		_ = d.setEnd(last)
	}
}

func (d *disk) setEnd(index uint64) error {
	value := checksum.Append(binary.BigEndian.AppendUint64(nil, index), endKey)
	return d.withFiles(func(f Files) error { return f.Set(endKey, value) })
}

// forgetEnd resets the recorded end of the log, if there is one.
func (d *disk) forgetEnd() error {
	if end, err := d.GetUint64(endKey); err != nil || end == 0 {
		return err
	}
	return d.setEnd(0)
}

// CheckEnd returns ErrDamaged if the log has lost entries that it had at the last clean stop. It skips a log that
// still belongs to the server from before a recovery, because the recovery has accepted the loss.
func (l *Log) CheckEnd() error {
	if owner, err := l.Owner(); err != nil || owner != l.self {
		return err
	}
	end, err := l.disk.GetUint64(endKey)
	if err != nil {
		return err
	}
	last, err := l.LastIndex()
	if err == nil && last < end {
		err = fmt.Errorf("%w: %s is damaged: it ends at entry %d, but had entry %d when the node stopped", ErrDamaged,
			l.disk.path, last, end)
	}
	return err
}

// OnUnreadable sets the function that GetLog calls for an entry that is damaged or missing, with ErrDamaged or
// raft.ErrLogNotFound. If it returns true, a damaged entry counts as deleted, and does not stop the node. OnUnreadable
// must be called before Raft starts.
func (l *Log) OnUnreadable(dispensable func(index uint64, cause error) bool) {
	l.disk.dispensable = dispensable
}

// A stableCheck verifies the whole stable store while the log is opened. A damaged key would otherwise look like an
// absent vote.
type stableCheck struct {
	end uint64 // end is the value of endKey, or 0.
}

func (c *stableCheck) visit(key, stored []byte) error {
	value, ok := checksum.Cut(stored, key)
	if !ok {
		return fmt.Errorf("%w: the stored term, vote or server ID is corrupt", boltfile.ErrDamaged)
	}
	if string(key) == string(endKey) && len(value) == 8 {
		c.end = binary.BigEndian.Uint64(value)
	}
	return nil
}

// asDamaged wraps an error from opening a backend in ErrDamaged, if it reports damage.
func asDamaged(err error) error {
	for _, damaged := range []error{boltfile.ErrDamaged, boltlog.ErrForeign, walfile.ErrDamaged} {
		if errors.Is(err, damaged) {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
	}
	return err
}
