package powercut

import (
	"bytes"
	"encoding/binary"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// QEMU's write log has the format of Linux's dm-log-writes. It consists of sectors. The first is a superblock. Each
// entry is one sector that starts with the disk's sector, the number of sectors and flags, each as 8 bytes in
// little-endian order. The written data follow, unless the entry is a discard.
const (
	sectorBytes = 512
	flushFlag   = 1
	discardFlag = 4
)

// blockBytes is the unit in which a power cut loses data.
const blockBytes = 4096

// A diskOp is a write or a flush in the write log.
type diskOp struct {
	moment         int64 // moment is the offset of the entry in the write log.
	offset, length int64 // These are the written bytes of the disk. The length of a flush is 0.
}

func (op diskOp) isFlush() bool { return op.length == 0 }

// readWriteLog returns the writes and flushes in log. It omits a last entry that is incomplete.
func readWriteLog(log *io.SectionReader) (ops []diskOp) {
	for moment := int64(sectorBytes); ; {
		var header struct{ Sector, Sectors, Flags int64 }
		if binary.Read(io.NewSectionReader(log, moment, sectorBytes), binary.LittleEndian, &header) != nil {
			return ops
		}
		op := diskOp{moment, header.Sector * sectorBytes, header.Sectors * sectorBytes}
		if header.Flags&discardFlag != 0 {
			op.length = 0
		}
		if moment += sectorBytes + op.length; moment > log.Size() {
			return ops
		}
		if op.length > 0 || header.Flags&flushFlag != 0 {
			ops = append(ops, op)
		}
	}
}

// A replayer rebuilds a disk from its write log.
type replayer struct {
	t       *testing.T
	log     io.ReaderAt
	flushed string   // flushed is the path of a disk image that has all writes up to the last flush.
	cached  []diskOp // cached holds the writes since that flush.
	future  []diskOp
}

// cut creates the disk image at path as a power cut at the given moment leaves it. It calls survives for each block in
// the disk's cache. The moments of successive calls must not decrease.
func (r *replayer) cut(path string, moment int64, survives func() bool) {
	for ; len(r.future) > 0 && r.future[0].moment < moment; r.future = r.future[1:] {
		if op := r.future[0]; !op.isFlush() {
			r.cached = append(r.cached, op)
			continue
		}
		r.writeCache(r.flushed, func() bool { return true })
		r.cached = nil
	}
	run(r.t, "cp", r.flushed, path) // cp keeps the image sparse.
	r.writeCache(path, survives)
}

func (r *replayer) writeCache(path string, survives func() bool) {
	image, err := os.OpenFile(path, os.O_WRONLY, 0)
	testutil.OK(r.t, err)
	defer image.Close()
	block := make([]byte, blockBytes)
	for _, op := range r.cached {
		for at := int64(0); at < op.length; at += blockBytes {
			if !survives() {
				continue
			}
			data := block[:min(blockBytes, op.length-at)]
			_, err := r.log.ReadAt(data, op.moment+sectorBytes+at)
			testutil.OK(r.t, err)
			_, err = image.WriteAt(data, op.offset+at)
			testutil.OK(r.t, err)
		}
	}
}

// format creates the image of an empty ext4 file system. Its inode tables are small and initialized, so that the guest
// writes nothing in the background.
func format(t *testing.T, image string) {
	run(t, "mke2fs", "-q", "-t", "ext4", "-b", "4096", "-N", "512", "-J", "size=8", "-E", "lazy_itable_init=0",
		image, "1G")
}

// extract replays the journal of the file system in image, as mounting it would, and copies its directory /data to
// dir/data.
func extract(t *testing.T, image, dir string) {
	// Both programs complain about the damage that the controls cause. The nodes then find their files missing.
	_ = exec.Command("e2fsck", "-y", "-E", "journal_only", image).Run()
	dump := exec.Command("debugfs", "-R", "rdump /data .", image)
	dump.Dir = dir
	_ = dump.Run()
	testutil.OK(t, os.MkdirAll(filepath.Join(dir, "data"), 0o700))
}

func run(t *testing.T, program string, args ...string) {
	t.Helper()
	if out, err := exec.Command(program, args...).CombinedOutput(); err != nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, out)
	}
}

func TestReplayer(t *testing.T) {
	log := make([]byte, sectorBytes)
	// add appends an entry that fills one block of the disk with each byte of data, and returns the entry's moment.
	add := func(flags, firstBlock int64, data string) int64 {
		const sectors = blockBytes / sectorBytes
		moment := len(log)
		log = append(log, make([]byte, sectorBytes)...)
		_, err := binary.Encode(log[moment:], binary.LittleEndian,
			[]int64{firstBlock * sectors, int64(len(data)) * sectors, flags})
		testutil.OK(t, err)
		for i := 0; i < len(data) && flags != discardFlag; i++ {
			log = append(log, bytes.Repeat([]byte{data[i]}, blockBytes)...)
		}
		return int64(moment)
	}
	add(0, 0, "aaaa")
	first := add(flushFlag, 0, "")
	add(0, 1, "bbb")
	add(discardFlag, 0, "xx")
	second := add(flushFlag, 0, "")
	add(0, 0, "cc")
	log = log[:len(log)-1]

	dir := t.TempDir()
	reader := io.NewSectionReader(bytes.NewReader(log), 0, int64(len(log)))
	r := &replayer{t: t, log: reader, flushed: filepath.Join(dir, "flushed"), future: readWriteLog(reader)}
	testutil.OK(t, os.WriteFile(r.flushed, bytes.Repeat([]byte("."), 4*blockBytes), 0o600))
	for _, c := range []struct {
		moment int64
		want   string
	}{{first, "a.a."}, {second, "abab"}, {reader.Size(), "abbb"}} {
		survives := false
		r.cut(filepath.Join(dir, "cut"), c.moment, func() bool { survives = !survives; return survives })
		image, err := os.ReadFile(filepath.Join(dir, "cut"))
		testutil.OK(t, err)
		if got := string([]byte{image[0], image[blockBytes], image[2*blockBytes], image[3*blockBytes]}); got != c.want {
			t.Errorf("at %d the disk holds %s, want %s", c.moment, got, c.want)
		}
	}
}
