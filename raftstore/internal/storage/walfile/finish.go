package walfile

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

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
	segments, err := filepath.Glob(filepath.Join(l.dir, "*.wal"))
	return len(segments) > maxSegments, err
}

// Finish finalizes the last segment of the log in dir, so that the next Open starts a new segment. The log must not be
// open. The finalized segment can then be deleted as soon as its entries are, without having to fill up first.
//
// Finish appends an index frame, as raft-wal does when a segment is full. A crash leaves the segment valid, with or
// without the index.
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

// indexWrite returns the bytes that finalize the segment b: an index frame with the offsets of all entries, and a
// commit frame. b must end with a commit frame.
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
