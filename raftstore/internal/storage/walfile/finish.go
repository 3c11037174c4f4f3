package walfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// maxSegments is the largest number of segment files with which a log can still be reopened quickly.
const maxSegments = 3

// HasManySegments reports whether the log has more than maxSegments segment files. Open reads every segment, so such a
// log should not be reopened while requests are waiting.
func (l *Log) HasManySegments() (bool, error) {
	segments, err := countSegments(l.dir)
	return segments > maxSegments, err
}

// HasFilesUpTo reports whether a file in the log's directory may still hold an entry up to index. raft-wal deletes a
// segment file only when its last reader has finished, and merely logs a failure to delete it.
func (l *Log) HasFilesUpTo(index uint64) (bool, error) {
	l.fs.mu.Lock() // A segment that is being recycled as the spare is erased under this lock.
	defer l.fs.mu.Unlock()
	files, err := os.ReadDir(l.dir)
	if err != nil {
		return false, err
	}
	// Segment names begin with the first index, padded with zeros, so they sort like the indexes.
	next := segment.FileName(types.SegmentInfo{BaseIndex: index + 1})
	return slices.ContainsFunc(files, func(f os.DirEntry) bool {
		isOldSegment := segmentName.MatchString(f.Name()) && f.Name() < next
		return isOldSegment || f.Name() == spareTemp
	}), nil
}

// Finish ends the newest segment file of the log in dir, so that the next Open starts a new one. The ended segment can
// then be deleted together with its entries, without having to fill up first. The log must not be open.
//
// Finish appends a table of entry offsets, as raft-wal does when a segment is full. After a crash the segment is valid,
// with or without that table.
func Finish(dir string) error {
	path := filepath.Join(dir, metadb.FileName)
	db, err := boltfile.Open(path)
	if err != nil {
		return err
	}
	var state types.PersistentState
	err = boltfile.View(db, func(tx *bbolt.Tx) error {
		meta := tx.Bucket([]byte(metadb.MetaBucket))
		if meta == nil || meta.Get([]byte(metadb.MetaKey)) == nil {
			return nil // the log is new, so there is no segment to finalize
		}
		return json.Unmarshal(meta.Get([]byte(metadb.MetaKey)), &state)
	})
	if err = errors.Join(err, db.Close()); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	if len(state.Segments) == 0 {
		return nil
	}
	tail := state.Segments[len(state.Segments)-1]
	path = filepath.Join(dir, segment.FileName(tail))
	if err := finish(path, tail); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return nil
}

func finish(path string, si types.SegmentInfo) error {
	b, _, err := readFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	s, err := scanSegment(b, si)
	if err != nil || s.entries == 0 || s.index > 0 {
		return err
	}
	return fsutil.WriteAt(path, indexWrite(b[:s.end]), int64(s.end))
}

// indexWrite returns the bytes to append to the segment file contents b in order to end that segment: a table of all
// entries' offsets, and a commit frame with its checksum. b must end with a complete write.
func indexWrite(b []byte) []byte {
	var offsets []byte
	for at := headerSize; at < len(b); {
		n := int(binary.LittleEndian.Uint32(b[at+4:]))
		switch b[at] {
		case entryFrame:
			offsets = binary.LittleEndian.AppendUint32(offsets, uint32(at))
		case commitFrame:
			n = 0
		}
		at += frameSize + (n+frameSize-1)/frameSize*frameSize
	}
	w := binary.LittleEndian.AppendUint32([]byte{indexFrame, 0, 0, 0}, uint32(len(offsets)))
	w = append(w, offsets...)
	for len(w)%frameSize > 0 {
		w = append(w, 0)
	}
	sum := crc32.Checksum(w, castagnoli)
	return binary.LittleEndian.AppendUint32(append(w, commitFrame, 0, 0, 0), sum)
}
