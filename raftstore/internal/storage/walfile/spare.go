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

// The log goes on when the disk is full, with a file that was allocated before: the spare one takes the next file's
// name. The first file that is deleted afterwards becomes the spare one.
const (
	spareName      = "spare"     // it is all zeros
	spareTemp      = "spare.new" // it may not be
	metaReserve    = 64 << 10    // for the file that names the others
	overrunDivisor = 16          // the part of a file by which its last write may go over its size
)

// MaxOverrun is how many bytes are preallocated for the write that goes past the end of a segment.
const MaxOverrun = SegmentSize / overrunDivisor

// SetAside sees to it that the log can grow however full the disk gets: by a file, if the caller wants a quarter of
// that or more. It returns how much can be written without taking more room on the disk, apart from the file that is
// written to now. An error is why that is not more.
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

// create makes a file of the given size, with some room for what is written beyond it.
func (p *segmentFS) create(name string, size uint64) (types.WritableFile, error) {
	f, err := p.FS.Create(p.dir, name, size)
	if err != nil {
		return nil, err
	}
	err = os.Chmod(p.path(name), 0o600)
	if own, openErr := os.OpenFile(p.path(name), os.O_WRONLY, 0); openErr == nil {
		_ = fsutil.Allocate(own, int64(size), p.segment/overrunDivisor) // not everywhere
		own.Close()
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func (p *segmentFS) path(name string) string { return filepath.Join(p.dir, name) }

// useSpare makes the spare file the log's next one.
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

// Delete deletes a file, or makes it the spare one when that was used.
func (p *segmentFS) Delete(dir, name string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.needsSpare {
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

// erase makes the spare file of a deleted one. It writes zeros where the file has its blocks, which it keeps.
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
