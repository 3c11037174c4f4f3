package walfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft-wal/types"

	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// These constants describe raft-wal's segment file format. A segment is a header followed by frames, each padded to a
// multiple of 8 bytes. Integers are little-endian.
//
//	header        magic (u32), zero (u24), version (u8), base index (u64), segment ID (u64), codec (u64)
//	entry frame   kind 1 (u8), zero (u24), length (u32), the encoded log entry
//	index frame   kind 2 (u8), zero (u24), length (u32), the file offset (u32) of each entry frame
//	commit frame  kind 3 (u8), zero (u24), CRC-32C (u32) of all bytes since the previous commit frame or file start
//
// Invariants:
//
//  1. A write consists of entry frames and one commit frame, and is fsynced before the next write starts.
//  2. Only the final write of a segment has an index frame. It finalizes ("seals", in raft-wal's terms) the segment.
//  3. The last valid commit frame is followed by zeros, or by one torn write that was never acknowledged. A valid write
//     after an invalid one therefore means corruption.
//  4. A valid write with an unknown frame kind, or a header with another version, comes from a newer program. The file
//     is rejected, so that its data is never mistaken for a torn write and erased.
const (
	headerSize = 32
	versionAt  = 7
	frameSize  = 8
	magic      = 0x58eb6b0d

	entryFrame  = 1
	indexFrame  = 2
	commitFrame = 3
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A scan summarizes the contents of a segment file.
type scan struct {
	entries uint64 // entries is the number of entries in complete writes.
	end     int    // end is the offset just past the last valid commit frame.
	// index is the file offset of the segment's table of entry offsets, or 0 if the segment is not finalized.
	index uint64
	torn  int // torn is the offset at which an incomplete write, left by a crash, ends. It is 0 if there is none.
}

// scanSegment validates b, the contents of the segment described by si, and summarizes it.
func scanSegment(b []byte, si types.SegmentInfo) (s scan, err error) {
	if len(b) >= headerSize && binary.LittleEndian.Uint32(b) == magic && b[versionAt] != 0 {
		return s, fmt.Errorf("%w (the segment has format version %d)", level.ErrLater, b[versionAt])
	}
	first := headerSize
	for {
		w, ok := scanWrite(b, s.end, first)
		if !ok {
			w, ok = spanDamage(b, w, si.BaseIndex+s.entries, si.IndexStart)
		}
		if !ok {
			break
		}
		if s.end == 0 {
			if err := checkHeader(b, si); err != nil {
				return s, err
			}
		}
		if w.unknown != 0 {
			return s, fmt.Errorf("%w (unknown frame kind %d at offset %d)", level.ErrLater, w.unknown, s.end)
		}
		s.entries += w.entries
		s.end, first = w.end, w.end
		s.index = w.index
		if s.index > 0 {
			return s, nil
		}
	}
	if rest := bytes.TrimRight(b[s.end:], "\x00"); len(rest) > 0 {
		s.torn = s.end + len(rest)
	}
	if s.torn > 0 && hasLaterWrite(b, s.end) {
		return s, fmt.Errorf("%w: corrupt write at offset %d, followed by valid writes", ErrDamaged, s.end)
	}
	return s, nil
}

// A batch describes one fsynced write to a segment file: some frames, followed by a commit frame that holds their
// checksum.
type batch struct {
	entries uint64
	// index is the file offset of the segment's table of entry offsets, or 0 if this write does not contain the table.
	index   uint64
	unknown uint32 // unknown is the kind of an unrecognized frame in the write, or 0 if there is none.
	end     int
}

// scanWrite parses one write (a run of frames that ends with a checksum) in the segment file contents b. The write
// begins at the offset start, and its frames at the offset first. These differ only when the write includes the file
// header. ok is false if the write is incomplete or corrupt.
func scanWrite(b []byte, start, first int) (w batch, ok bool) {
	for at := first; at+frameSize <= len(b); {
		kind := binary.LittleEndian.Uint32(b[at:])
		n := binary.LittleEndian.Uint32(b[at+4:])
		switch kind {
		case 0:
			return w, false
		case entryFrame:
			w.entries++
		case indexFrame:
			w.index = uint64(at + frameSize)
		case commitFrame:
			w.end = at + frameSize
			return w, crc32.Checksum(b[start:at], castagnoli) == n
		default:
			w.unknown = kind
		}
		if uint64(n) > uint64(len(b)-at-frameSize) {
			return w, false
		}
		at += frameSize + (int(n)+frameSize-1)/frameSize*frameSize
	}
	return w, false
}

// spanDamage extends w, a write with a wrong checksum, over any such writes that follow it. ok is true if they are not
// torn and their frames are intact, so that raft-wal finds every entry. The proof is a valid write that continues with
// the right log index, or the table of entry offsets at indexStart. first is the log index of w's first entry.
func spanDamage(b []byte, w batch, first, indexStart uint64) (_ batch, ok bool) {
	for w.end > 0 && w.unknown == 0 {
		if w.index > 0 {
			return w, w.index == indexStart
		}
		next, valid := scanWrite(b, w.end, w.end)
		if valid && next.entries > 0 {
			index, _ := binary.Uvarint(b[w.end+frameSize:]) // An encoded entry begins with its index.
			return w, index == first+w.entries
		}
		next.entries += w.entries
		w = next
	}
	return w, false
}

// keepSynced handles a segment b whose last writes look torn according to s, but end with the entry synced and are
// therefore damaged. It corrects their checksums in b, because raft-wal would drop the last write, and returns the
// updated scan. A damaged entry's own checksum stays wrong.
func keepSynced(b []byte, si types.SegmentInfo, s scan, synced uint64) scan {
	if s.torn == 0 || len(b) < headerSize || checkHeader(b, si) != nil {
		return s
	}
	kept := scan{entries: s.entries, end: s.end}
	sums := make(map[int]uint32) // by offset in b
	for kept.end < s.torn {
		w, _ := scanWrite(b, kept.end, max(kept.end, headerSize))
		if w.end == 0 || w.entries == 0 || w.unknown != 0 || w.index > 0 {
			return s
		}
		sums[w.end-crc32.Size] = crc32.Checksum(b[kept.end:w.end-frameSize], castagnoli)
		kept.entries, kept.end = kept.entries+w.entries, w.end
	}
	if si.BaseIndex+kept.entries-1 != synced {
		return s
	}
	for at, sum := range sums {
		binary.LittleEndian.PutUint32(b[at:], sum)
	}
	return kept
}

// hasLaterWrite reports whether segment b has a valid write after the invalid write at offset at. A crash can tear only
// the last write, so a later valid write means that the file is corrupt.
func hasLaterWrite(b []byte, at int) bool {
	for ; at+2*frameSize <= len(b); at += frameSize {
		if binary.LittleEndian.Uint32(b[at:]) != commitFrame {
			continue
		}
		if w, ok := scanWrite(b, at+frameSize, at+frameSize); ok && w.end > at+2*frameSize {
			return true
		}
	}
	return false
}

func checkHeader(b []byte, si types.SegmentInfo) error {
	u64 := func(at int) uint64 { return binary.LittleEndian.Uint64(b[at:]) }
	if u64(0) != magic || u64(8) != si.BaseIndex || u64(16) != si.ID || u64(24) != si.Codec {
		return fmt.Errorf("%w: the segment header does not match the file name", ErrDamaged)
	}
	return nil
}
