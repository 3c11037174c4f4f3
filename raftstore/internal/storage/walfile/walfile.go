// Package walfile stores the Raft log with hashicorp/raft-wal: a directory of append-only segment files, plus a small
// bbolt file, wal-meta.db, that lists the segments and holds the votes. segment.go describes the byte layout.
//
// raft-wal has three weaknesses that this package covers:
//
//   - It verifies only the last write. Corruption elsewhere shows up as an altered entry, a panic, or a log that ends
//     early.
//   - A crash between filling a segment and starting the next leaves a log to which it cannot append.
//   - A write whose fsync failed can still be read from the page cache, although it is not on disk.
//
// Open therefore reads the files before raft-wal does. It rejects damaged files, repairs the effects of a crash, and
// rewrites the last segment. It accepts damage that leaves every entry in its place, because the entry may no longer be
// needed. The caller must therefore verify each entry that it reads.
package walfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/metrics"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// SegmentSize is the size of a segment file in bytes. A segment is allocated in full when it is created, and deleted
// once all its entries have been deleted.
const SegmentSize = 32 << 20

// ErrDamaged means that a file of the log is corrupt, truncated or missing. If wal-meta.db is not a valid bbolt file,
// the error is boltfile.ErrDamaged instead.
var ErrDamaged = errors.New("raft log file is damaged")

// Options configures Open.
type Options struct {
	Logger hclog.Logger // Logger receives log messages. If nil, they are discarded.
	// Covered, if not nil, returns the last log index that a snapshot covers. StoreLogs accepts an entry after a gap if
	// the snapshot covers the gap; the log then restarts at that entry.
	Covered func() uint64
	// CheckValue, if not nil, is called with each key and value of the stable store. An error makes Open fail.
	CheckValue func(key, value []byte) error
	// Synced, if not nil, returns the last index of a write that is known to have been fsynced, and so cannot be torn.
	// It is called after CheckValue.
	Synced func() uint64

	segment int // segment overrides SegmentSize, for tests.
}

// A Log is an open Raft log backed by raft-wal.
//
// A Log allows no gaps between indexes, but it deliberately does not say so by implementing raft.MonotonicLogStore. If
// it did, Raft would empty the log after every received snapshot, and so lose newer entries that this node has
// acknowledged. Instead, Log.StoreLogs empties the log only when a gap would arise.
type Log struct {
	raft.LogStore
	raft.StableStore
	io.Closer
	dir     string
	covered func() uint64
	failed  *failure
	fs      *segmentFS
}

// Open validates, repairs and opens the log in dir. A missing directory is created with mode 0700.
func Open(dir string, opts Options) (*Log, error) {
	if opts.Logger == nil {
		opts.Logger = hclog.NewNullLogger()
	}
	if opts.Covered == nil {
		opts.Covered = func() uint64 { return 0 }
	}
	if opts.Synced == nil {
		opts.Synced = func() uint64 { return 0 }
	}
	if opts.segment == 0 {
		opts.segment = SegmentSize
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, err
	}
	if err := prepare(dir, opts); err != nil {
		return nil, err
	}
	if err := fsutil.Remove(filepath.Join(dir, spareTemp)); err != nil {
		return nil, err
	}
	failed := new(failure)
	system := &segmentFS{FS: fs.New(), dir: dir, segment: int64(opts.segment), failed: failed}
	meta := &metaStore{MetaStore: &metadb.BoltMetaDB{}, path: filepath.Join(dir, metadb.FileName), failed: failed}
	var w *wal.WAL
	err := boltfile.Guard(dir, func() (err error) {
		w, err = wal.Open(dir,
			wal.WithLogger(opts.Logger),
			wal.WithMetricsCollector(&metrics.NoOpCollector{}),
			wal.WithSegmentSize(opts.segment),
			wal.WithMetaStore(meta),
			wal.WithSegmentFiler(segment.NewFiler(dir, system)))
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	// raft-wal fsyncs the directory only for a segment that it creates. The previous process may have failed to do so.
	if err := errors.Join(restrict(dir), fsutil.SyncDir(dir)); err != nil {
		return nil, errors.Join(err, w.Close())
	}
	return &Log{w, w, w, dir, opts.Covered, failed, system}, nil
}

// StoreLog stores one entry and fsyncs.
func (l *Log) StoreLog(e *raft.Log) error { return l.StoreLogs([]*raft.Log{e}) }

// StoreLogs appends es and fsyncs. The entries must normally follow the log's newest entry. A gap is allowed if a
// snapshot covers it; all older entries are then deleted first.
func (l *Log) StoreLogs(es []*raft.Log) error {
	if len(es) == 0 {
		return nil
	}
	last, err := l.LastIndex()
	if err != nil {
		return err
	}
	if next := es[0].Index; last > 0 && next > last+1 && next <= l.covered()+1 {
		first, err := l.FirstIndex()
		if err != nil {
			return err
		}
		if err := l.DeleteRange(first, last); err != nil {
			return err
		}
	}
	err = l.LogStore.StoreLogs(es)
	if why := l.failed.load(); errors.Is(err, wal.ErrSealed) && why != nil {
		// The last segment is full and has no successor. Report the cause, which raft-wal only logs.
		return fmt.Errorf("cannot create the next segment file: %w", why)
	}
	return err
}

// GetLog reads the entry at index into e. raft-wal can close a deleted segment while a reader that holds an older
// segment list is still using it. GetLog then retries with the current list, in which the entry is either gone or
// replaced.
func (l *Log) GetLog(index uint64, e *raft.Log) error {
	err := l.LogStore.GetLog(index, e)
	for errors.Is(err, os.ErrClosed) {
		err = l.LogStore.GetLog(index, e)
	}
	return err
}

// Keys returns the keys in the stable store of the log in dir, since raft.StableStore cannot list them. The log must
// not be open.
func Keys(dir string) ([]string, error) {
	return boltfile.Keys(filepath.Join(dir, metadb.FileName), metadb.StableBucket)
}

// restrict sets the mode of all files in dir to 0600, because raft-wal creates them world-readable. Before this call,
// only the directory's mode keeps other users out.
func restrict(dir string) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range files {
		if err := os.Chmod(filepath.Join(dir, f.Name()), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// A failure remembers the last error that kept raft-wal from starting a new segment. raft-wal itself only logs that
// error.
type failure struct{ err atomic.Pointer[error] }

// note records err if it is not nil, and returns it.
func (f *failure) note(err error) error {
	if err != nil {
		f.err.Store(&err)
	}
	return err
}

func (f *failure) load() error {
	if err := f.err.Load(); err != nil {
		return *err
	}
	return nil
}

// segmentFS wraps raft-wal's file system to create segments with mode 0600 and to fall back to a spare segment when the
// disk is full.
type segmentFS struct {
	*fs.FS
	dir     string
	segment int64 // segment is the size of a segment file in bytes.
	failed  *failure

	mu sync.Mutex // mu guards needsSpare and the spare segment file.
	// needsSpare is true if the spare file kept for a full disk has been used up. The next segment file to be deleted
	// then becomes the new spare.
	needsSpare bool
}

// Create creates a segment file of the given size. If the disk is full, it uses the spare segment instead, or else the
// unused space of the other segments.
func (p *segmentFS) Create(_, name string, size uint64) (types.WritableFile, error) {
	f, err := p.create(name, size)
	if fsutil.IsDiskFull(err) && int64(size) == p.segment {
		// Fall back to the spare segment file. Renaming it also replaces the partial file that raft-wal has left
		// behind.
		if spare, spareErr := p.useSpare(name); spareErr == nil {
			return spare, nil
		}
		f, err = p.createSparse(name)
	}
	if err != nil {
		return nil, p.failed.note(err)
	}
	return f, nil
}

// metaStore wraps raft-wal's metadata store (wal-meta.db) to record its write errors, and to make it safe to use after
// a failed trim.
type metaStore struct {
	types.MetaStore
	path   string
	writer boltfile.Writer
	failed *failure
}

// CommitState stores the list of segments, and records any error in m.failed.
func (m *metaStore) CommitState(s types.PersistentState) error {
	return m.failed.note(m.writer.Do(nil, m.path, func() error { return m.MetaStore.CommitState(s) }))
}

// SetStable stores value under key in the stable store.
func (m *metaStore) SetStable(key, value []byte) error {
	return m.writer.Do(nil, m.path, func() error { return m.MetaStore.SetStable(key, value) })
}
