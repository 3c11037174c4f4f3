package walfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/format/level"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// prepare validates all files of the log in dir, and repairs the last segment so that raft-wal can append to it.
func prepare(dir string, opts Options) error {
	path := filepath.Join(dir, metadb.FileName)
	segments, err := countSegments(dir)
	if err != nil {
		return err
	}
	switch _, err := os.Stat(path); {
	case errors.Is(err, os.ErrNotExist) && segments == 0:
		return nil // the log is new, so there is nothing to validate
	case errors.Is(err, os.ErrNotExist):
		// Refuse to open segment files that have no metadata file, because raft-wal would delete them as leftovers.
		return fmt.Errorf("%s: %w: the file is missing, but segment files exist", path, ErrDamaged)
	case err != nil:
		return err
	}
	err = boltfile.Check(path, func(bucket, key, value []byte) error {
		if string(bucket) != metadb.StableBucket || opts.CheckValue == nil {
			return nil
		}
		return opts.CheckValue(key, value)
	})
	if err != nil {
		return err
	}
	db, err := boltfile.OpenChecked(path)
	if err != nil {
		return err
	}
	err = boltfile.Guard(path, func() error { return prepareWith(dir, db, segments, opts.Synced()) })
	return errors.Join(err, db.Close())
}

func prepareWith(dir string, db *bbolt.DB, there int, synced uint64) error {
	var state types.PersistentState
	err := boltfile.View(db, func(tx *bbolt.Tx) error {
		meta := tx.Bucket([]byte(metadb.MetaBucket))
		if meta == nil || tx.Bucket([]byte(metadb.StableBucket)) == nil {
			return fmt.Errorf("%w: not a WAL metadata file", ErrDamaged)
		}
		raw := meta.Get([]byte(metadb.MetaKey))
		switch {
		case raw == nil && there > 0:
			return fmt.Errorf("%w: no segments are listed, but segment files exist", ErrDamaged)
		case raw == nil:
			return nil
		}
		if err := json.Unmarshal(raw, &state); err != nil {
			return fmt.Errorf("%w: %w", ErrDamaged, err)
		}
		return checkState(state)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", db.Path(), err)
	}
	for _, si := range state.Segments {
		path := filepath.Join(dir, segment.FileName(si))
		if si.SealTime.IsZero() {
			err = prepareTail(path, si, synced, func(s scan) error { return rotate(db, state, s) })
		} else {
			err = checkSealed(path, si)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
	}
	return nil
}

// checkState validates the segment list from wal-meta.db: each segment must begin where the previous one ends, and all
// but the last must be finalized.
func checkState(state types.PersistentState) error {
	for i, si := range state.Segments {
		sealed := !si.SealTime.IsZero()
		last := i == len(state.Segments)-1
		if si.Codec != wal.CodecBinaryV1 {
			return fmt.Errorf("%w (a segment uses the unknown entry codec %d)", level.ErrLater, si.Codec)
		}
		hasValidState := sealed != last && si.ID < state.NextSegmentID // All segments but the last are sealed.
		hasValidStart := si.BaseIndex > 0 && si.MinIndex >= si.BaseIndex
		hasValidEnd := !sealed || si.MaxIndex >= si.MinIndex
		followsPrevious := i == 0 || si.BaseIndex == state.Segments[i-1].MaxIndex+1
		if !hasValidState || !hasValidStart || !hasValidEnd || !followsPrevious {
			return fmt.Errorf("%w: the segment list is inconsistent", ErrDamaged)
		}
	}
	return nil
}

func checkSealed(path string, si types.SegmentInfo) error {
	b, _, err := readFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("%w: the segment is missing", ErrDamaged)
	}
	if err != nil {
		return err
	}
	s, err := scanSegment(b, si)
	if err != nil {
		return err
	}
	if s.index == 0 || s.index != si.IndexStart || s.entries < si.MaxIndex-si.BaseIndex+1 {
		return fmt.Errorf("%w: the segment file is missing log entries or its index", ErrDamaged)
	}
	return nil
}

// prepareTail validates and repairs the newest segment file. A crash can leave that segment full but without a
// successor; prepareTail then calls the function rotate to start one. synced is the result of Options.Synced.
func prepareTail(path string, si types.SegmentInfo, synced uint64, rotate func(scan) error) error {
	b, size, err := readFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil // A missing last segment is not damage, because raft-wal lists a segment before it creates the file.
	}
	if err != nil {
		return err
	}
	s, err := scanSegment(b, si)
	if err != nil {
		return err
	}
	s = keepSynced(b, si, s, synced)
	switch short := size < int64(si.SizeLimit); {
	case short && s.end == 0 && s.torn == 0:
		return os.Remove(path) // a crash interrupted the file's creation
	case short:
		// A segment is extended to its full size before the first write, so this file has been truncated.
		return fmt.Errorf("%w: truncated to %d of %d bytes", ErrDamaged, size, si.SizeLimit)
	}
	// Rewrite the whole segment to make sure that it is on disk. If an earlier fsync failed or never happened, some
	// writes exist only in the page cache, and there is no way to tell which.
	if err = fsutil.DropPageCache(path, 0); err == nil {
		err = fsutil.WriteAt(path, b[:s.end], 0)
	}
	if err != nil {
		return err
	}
	switch {
	case s.index > 0:
		return rotate(s)
	case s.torn > 0:
		return erase(path, s.end, s.torn)
	}
	return nil
}

// rotate marks the last segment as finalized in wal-meta.db and lists a new segment after it. raft-wal normally does
// this after the write that fills a segment. If a crash comes between the two, raft-wal does not catch up at the next
// start, and can no longer append.
func rotate(db *bbolt.DB, state types.PersistentState, s scan) error {
	now := time.Now()
	tail := &state.Segments[len(state.Segments)-1]
	next := types.SegmentInfo{
		ID:         state.NextSegmentID,
		BaseIndex:  tail.BaseIndex + s.entries,
		MinIndex:   tail.BaseIndex + s.entries,
		Codec:      tail.Codec,
		CreateTime: now,
		SizeLimit:  tail.SizeLimit,
	}
	tail.SealTime = now
	tail.MaxIndex = next.BaseIndex - 1
	tail.IndexStart = s.index
	state.NextSegmentID++
	state.Segments = append(state.Segments, next)
	raw, err := json.Marshal(state)
	if err != nil {
		return err
	}
	return boltfile.Update(db, func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte(metadb.MetaBucket)).Put([]byte(metadb.MetaKey), raw)
	})
}

// readFile returns the contents of the file at path without any trailing hole (space that was never written), and the
// file's full size.
func readFile(path string) (b []byte, size int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil {
		return nil, 0, err
	}
	size = fi.Size()
	used := int64(0)
	for used < size {
		begin, err := unix.Seek(int(f.Fd()), used, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			break // the rest of the file is a hole
		}
		end := size
		if err == nil {
			end, err = unix.Seek(int(f.Fd()), begin, unix.SEEK_HOLE)
		}
		if err != nil {
			end = size // Read to the end of the file, because some file systems do not support SEEK_HOLE.
		}
		used = end
	}
	b = make([]byte, used)
	if _, err := f.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, err
	}
	return b, size, nil
}

// erase zeroes the byte range [from, to) of a segment file, to remove a write that a crash left incomplete. raft-wal
// ignores most such writes. But if the write contains the table of entry offsets that ends a segment, raft-wal would
// treat the segment as finished.
func erase(path string, from, to int) error {
	return fsutil.WriteAt(path, make([]byte, to-from), int64(from))
}
