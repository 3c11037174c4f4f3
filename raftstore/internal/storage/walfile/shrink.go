package walfile

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft-wal/types"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

// raft-wal starts a new segment whenever the newest entries are deleted, which any change of leader can cause. The rest
// of the previous segment stays unused. On a full disk without a spare segment, that space goes to the new segment.
// The invariants are:
//
//  1. raft-wal lists a new segment in wal-meta.db before it creates the file. All other segments are then finalized or
//     about to be deleted, and are never written again, even after a crash.
//  2. Shrinking removes only zeros after the last frame.
//  3. The newest segment always has its full size, but may be sparse. A shrunk file never becomes the spare segment.

// searchBlock is the number of bytes per read in the search for a segment's last frame.
const searchBlock = 64 << 10

// createSparse creates the segment file name as a sparse file, and preallocates the space that shrinking the other
// segments frees. It replaces an existing file.
func (p *segmentFS) createSparse(name string) (types.WritableFile, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := fsutil.Remove(p.path(name)); err != nil {
		return nil, err
	}
	names, err := p.ListDir(p.dir)
	if err != nil {
		return nil, err
	}
	var freed int64
	for _, other := range names {
		if filepath.Ext(other) == ".wal" {
			n, err := shrink(p.path(other))
			if err != nil {
				return nil, err
			}
			freed += n
		}
	}
	f, err := os.OpenFile(p.path(name), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	// Ignore an error. The log is writable without preallocation for as long as the disk has any space.
	_ = fsutil.Allocate(f, 0, min(freed, p.segment+p.segment/overrunDivisor))
	if err := errors.Join(f.Truncate(p.segment), f.Sync(), fsutil.SyncDir(p.dir)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// shrink truncates the segment file at path after its last frame. It returns the number of bytes of disk space that
// this has freed, or 0 if the system cannot tell.
func shrink(path string) (freed int64, err error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	end, err := endOfFrames(f)
	if err != nil {
		return 0, err
	}
	before, _ := fsutil.Allocated(f)
	if err := errors.Join(f.Truncate(end), f.Sync()); err != nil {
		return 0, err
	}
	after, _ := fsutil.Allocated(f)
	return before - after, nil
}

// endOfFrames returns the offset just past the last frame of the segment file f. That frame is a commit frame, which
// has frameSize bytes and begins with a nonzero byte.
func endOfFrames(f *os.File) (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	buf := make([]byte, searchBlock)
	for end := info.Size(); end > 0; end -= searchBlock {
		start := max(end-searchBlock, 0)
		block := buf[:end-start]
		if _, err := f.ReadAt(block, start); err != nil {
			return 0, err
		}
		if used := int64(len(bytes.TrimRight(block, "\x00"))); used > 0 {
			return (start + used + frameSize - 1) / frameSize * frameSize, nil
		}
	}
	return 0, nil
}
