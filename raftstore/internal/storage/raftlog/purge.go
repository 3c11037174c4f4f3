package raftlog

import (
	"errors"
	"fmt"

	"github.com/distcache/distcache/raftstore/internal/storage/boltlog"
	"github.com/distcache/distcache/raftstore/internal/storage/walfile"
)

// maxPurgeBytes is the most that the log may have in use to be renewed: writes wait meanwhile.
const maxPurgeBytes = 24 << 20

// ErrTooLong is returned by Renew when the log has too many entries. They will be deleted, and their place used again,
// the sooner the more are stored.
var ErrTooLong = errors.New("the log is too long to be written anew while it is used")

// Renew has the log's files keep nothing of entries that were deleted. Their bytes otherwise stay in a file until their
// place is used again. rest is 0, or the last entry of a file that goes when all of its entries are deleted: only then
// nothing is left. Reads and writes wait for Renew; after a crash at any moment the log is whole.
func (l *Log) PurgeDeleted() (rest uint64, err error) {
	if l.disk.opts.custom {
		return 0, nil
	}
	return l.disk.purgeDeleted()
}

func (d *disk) purgeDeleted() (rest uint64, err error) {
	d.swap.Lock()
	defer d.swap.Unlock()
	select {
	case <-d.stop:
		return 0, ErrClosed
	default:
	}
	var change func() error
	switch f := d.files.(type) {
	case *boltlog.Log:
		if f.Used() > maxPurgeBytes {
			return 0, ErrTooLong
		}
		change = func() error { return boltlog.Rewrite(d.path) }
	case *walfile.Log:
		if many, err := f.HasManySegments(); err != nil || many {
			return 0, errors.Join(err, ErrTooLong)
		}
		if rest, err = f.LastIndex(); err != nil {
			return 0, err
		}
		change = func() error { return walfile.Finish(d.path) }
	default:
		return 0, nil
	}
	if err := d.files.Close(); err != nil {
		err = fmt.Errorf("%w: close the log: %w", ErrDisk, err)
		d.markBroken(err)
		return 0, err
	}
	failed := change() // the log is whole all the same
	f, err := OpenFiles(d.path, d.opts)
	if err != nil {
		err = fmt.Errorf("%w: open the log again: %w", ErrDisk, err)
		d.markBroken(err)
		return 0, err
	}
	d.files = f
	return rest, failed
}
