package walfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/raft-wal/types"

	"github.com/distcache/distcache/raftstore/internal/format/level"
)

// The layout of a segment file, all integers little-endian. A header, then frames, each padded to 8 bytes.
//
//	header        magic (u32), zero (u24), version (u8), base index, id, codec (u64 each)
//	frame         kind (u8), zero (u24), length (u32), that many bytes
//	commit frame  kind (u8), zero (u24), CRC-32C (u32) of all since the last commit frame, or the file's start
//
// A write is some entry frames and a commit frame, synced. An index frame, the u32 offsets of all entries, is in the
// file's last write. What follows on the last commit is zero, or what a crash left of a write that nobody has heard of.
//
// A later version may write frames of other kinds. A whole write with such a frame is refused, as is a file with
// another version in its header: what is in them must not pass for the remains of a crash, which are erased.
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

// A scan is what is in a segment file.
type scan struct {
	entries uint64 // that are committed
	end     int    // of the last commit
	index   uint64 // where the index of a finished file begins, 0 when it isn't
	torn    int    // the end of what a crash left after that, 0 when there is nothing
}

// scanSegment reads a segment file.
func scanSegment(b []byte, si types.SegmentInfo) (s scan, err error) {
	if len(b) >= headerSize && binary.LittleEndian.Uint32(b) == magic && b[versionAt] != 0 {
		return s, fmt.Errorf("%w (it has version %d)", level.ErrLater, b[versionAt])
	}
	first := headerSize
	for {
		w, ok := scanWrite(b, s.end, first)
		if !ok {
			break
		}
		if s.end == 0 {
			if err := checkHeader(b, si); err != nil {
				return s, err
			}
		}
		if w.unknown != 0 {
			return s, fmt.Errorf("%w (it has a frame of kind %d at %d)", level.ErrLater, w.unknown, s.end)
		}
		s.entries += w.entries
		s.end, first = w.end, w.end
		if s.index = w.index; s.index > 0 {
			return s, nil
		}
	}
	if rest := bytes.TrimRight(b[s.end:], "\x00"); len(rest) > 0 {
		s.torn = s.end + len(rest)
	}
	if s.torn > 0 && hasLaterWrite(b, s.end) {
		return s, fmt.Errorf("%w: a write before the last is not as it was written (at %d)", ErrDamaged, s.end)
	}
	return s, nil
}

// A batch is what was written at once.
type batch struct {
	entries uint64
	index   uint64 // where the index of all entries begins, 0 when there is none
	unknown uint32 // the kind of a frame that this version does not know, 0 when there is none
	end     int
}

// scanWrite reads one write, which begins at start, with its first frame at first. False when it is not whole.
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

// hasLaterWrite tells whether a whole write begins after at. The write at at is not whole. A crash interrupts only the
// last write, so a whole write after it means damage.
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
		return fmt.Errorf("%w: it is another file than its name says", ErrDamaged)
	}
	return nil
}
