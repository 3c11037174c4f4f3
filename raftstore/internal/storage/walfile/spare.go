package walfile

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// A spare segment keeps the log writable on a full disk. It is preallocated while there is space, and is renamed to
// become the next segment when a new file cannot be created. The next segment to be deleted is then recycled as the
// spare.
const (
	// spareName is the name of the zero-filled file that becomes the next segment if the disk is full.
	spareName   = "spare"
	spareTemp   = "spare.new" // spareTemp is the name of the spare segment file while it is being created or zeroed.
	metaReserve = 64 << 10    // bytes preallocated for wal-meta.db
	// overrunDivisor sets how much extra disk space is reserved for a segment file, as a fraction of its size. The
	// write that fills a segment usually runs past its end.
	overrunDivisor = 16
)

// MaxOverrun is how many bytes are preallocated for the write that goes past the end of a segment.
const MaxOverrun = SegmentSize / overrunDivisor

// Preallocate reserves a spare segment file, which keeps the log writable on a full disk. The argument bytes is the
// amount of space wanted; no file is created for less than a quarter of a segment. Preallocate returns the number of
// bytes in reserve, not counting the current segment. An error explains why it could not reserve more.
func (l *Log) Preallocate(bytes int64) (room int64, err error) {
	_, _ = boltfile.Preallocate(filepath.Join(l.fs.dir, metadb.FileName), metaReserve, bbolt.Stats{})
	return l.fs.preallocate(bytes)
}

func (p *segmentFS) preallocate(bytes int64) (room int64, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if there, err := fsutil.Exists(p.path(spareName)); there || err != nil || bytes < p.segment/4 {
		if there {
			return p.segment, err
		}
		return 0, err
	}
	f, err := p.create(spareTemp, uint64(p.segment))
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	if err == nil {
		err = os.Rename(p.path(spareTemp), p.path(spareName))
	}
	if err != nil {
		_ = os.Remove(p.path(spareTemp))
		return 0, err
	}
	return p.segment, nil
}

// create creates a segment file of the given size with mode 0600, and preallocates extra space for a last write that
// goes past that size.
func (p *segmentFS) create(name string, size uint64) (types.WritableFile, error) {
	f, err := p.FS.Create(p.dir, name, size)
	if err != nil {
		return nil, err
	}
	err = os.Chmod(p.path(name), 0o600)
	if own, openErr := os.OpenFile(p.path(name), os.O_WRONLY, 0); openErr == nil {
		// Ignore errors, because not all file systems support preallocation.
		_ = fsutil.Allocate(own, int64(size), p.segment/overrunDivisor)
		own.Close()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (p *segmentFS) path(name string) string { return filepath.Join(p.dir, name) }

// useSpare renames the spare segment to name and opens it for writing.
func (p *segmentFS) useSpare(name string) (types.WritableFile, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := os.Rename(p.path(spareName), p.path(name)); err != nil {
		return nil, err
	}
	p.needsSpare = true
	if err := fsutil.SyncDir(p.dir); err != nil {
		return nil, err
	}
	return p.FS.OpenWriter(p.dir, name)
}

// Delete deletes a segment file. If the spare segment, which is kept for a full disk, has been used, Delete recycles
// the file as the new spare segment instead, unless it has been shrunk.
func (p *segmentFS) Delete(dir, name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if info, err := os.Stat(p.path(name)); !p.needsSpare || err != nil || info.Size() < p.segment {
		return p.FS.Delete(dir, name)
	}
	if err := os.Rename(p.path(name), p.path(spareTemp)); err != nil {
		return err
	}
	if err := fsutil.SyncDir(p.dir); err != nil {
		return err
	}
	if p.erase() == nil {
		p.needsSpare = false
	} else {
		_ = os.Remove(p.path(spareTemp))
	}
	return nil
}

// erase turns a recycled segment into the spare segment. It overwrites the file with zeros, so that the file keeps its
// disk blocks.
func (p *segmentFS) erase() error {
	f, err := os.OpenFile(p.path(spareTemp), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		_, err = io.Copy(io.NewOffsetWriter(f, 0), io.LimitReader(zeros{}, size))
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(p.path(spareTemp), p.path(spareName))
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) {
	clear(b)
	return len(b), nil
}
