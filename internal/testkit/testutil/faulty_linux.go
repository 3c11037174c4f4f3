package testutil

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A FaultyDisk is a disk that can lose what is written to a file: the file's page cache has it, and syncs fail. It can
// also fail to read what it has.
//
// It is an ext4 file system on a loop device, whose image is on a small tmpfs. Where the image has a hole and the tmpfs
// is full, the device can't write.
type FaultyDisk struct {
	Dir string // where it is mounted

	t         testing.TB
	outer     string // the tmpfs
	image     string
	kept      map[int64][]byte // what was in the holes
	freeSpace func()           // nil: the tmpfs has room
}

const (
	faultySize     = 96 << 20
	faultyOverhead = 2 << 20 // of the tmpfs, for its own records

	faultyMount = "loop,errors=remount-ro"
)

// NewFaultyDisk makes a disk of 96 MiB, until the test ends. The test is skipped where that can't be done.
func NewFaultyDisk(t testing.TB) *FaultyDisk {
	t.Helper()
	if _, err := os.Stat("/dev/loop-control"); err != nil || os.Geteuid() != 0 {
		t.Skip("this test needs a loop device, and only root can have one")
	}
	if _, err := exec.LookPath("mkfs.ext4"); err != nil {
		t.Skip("this test needs mkfs.ext4")
	}
	outer := SmallDisk(t, faultySize+faultyOverhead)
	d := &FaultyDisk{t: t, outer: outer, image: filepath.Join(outer, "image"), Dir: t.TempDir()}
	d.allocate()
	d.run("mkfs.ext4", "-q", "-b", "4096", "-m", "0", "-J", "size=4", "-E",
		"nodiscard,lazy_itable_init=0,lazy_journal_init=0", d.image)
	d.allocate() // mkfs has made holes
	if out, err := exec.Command("mount", "-o", faultyMount, d.image, d.Dir).CombinedOutput(); err != nil {
		t.Skipf("this test needs a loop device: %s", out)
	}
	t.Cleanup(func() { d.run("umount", "-l", d.Dir) })
	return d
}

func (d *FaultyDisk) run(name string, args ...string) {
	d.t.Helper()
	if out, err := exec.Command(name, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s: %v: %s", name, err, out)
	}
}

func (d *FaultyDisk) allocate() {
	d.t.Helper()
	d.withImage(func(f *os.File) error { return unix.Fallocate(int(f.Fd()), 0, 0, faultySize) })
}

func (d *FaultyDisk) withImage(do func(*os.File) error) {
	d.t.Helper()
	f, err := os.OpenFile(d.image, os.O_CREATE|os.O_RDWR, 0o600)
	OK(d.t, err)
	OK(d.t, errors.Join(do(f), f.Close()))
}

// Lose has the disk lose what is written to a part of a file, until Restart or Mend. What was there stays. The part is
// in pieces of 4 KiB, and has its place on the disk.
func (d *FaultyDisk) Lose(path string, from, length int64) {
	d.t.Helper()
	d.kept = make(map[int64][]byte)
	extents := d.extents(path, from, length)
	d.withImage(func(f *os.File) error {
		for _, e := range extents {
			b := make([]byte, e.length)
			if _, err := f.ReadAt(b, e.physical); err != nil {
				return err
			}
			d.kept[e.physical] = b
			const punch = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
			if err := unix.Fallocate(int(f.Fd()), punch, e.physical, e.length); err != nil {
				return err
			}
		}
		return nil
	})
	d.freeSpace = FillDisk(d.t, d.outer, 0)
}

// Mend has the disk write everything again.
func (d *FaultyDisk) Mend() {
	d.t.Helper()
	if d.freeSpace == nil {
		return
	}
	d.freeSpace()
	d.freeSpace = nil
	d.withImage(func(f *os.File) error {
		for at, b := range d.kept {
			if _, err := f.WriteAt(b, at); err != nil {
				return err
			}
		}
		return nil
	})
}

// Break has the disk fail to read what is on it from a place in a file on, for the rest of the test.
func (d *FaultyDisk) Break(path string, from int64) {
	d.t.Helper()
	at := d.extents(path, from, 4096)[0].physical
	d.run("sync", "-f", d.Dir)
	OK(d.t, os.Truncate(d.image, at))
	f, err := os.Open(path)
	OK(d.t, err)
	defer f.Close()
	OK(d.t, unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED))
}

// ReadOnly has the file system find an error in itself, whereupon the kernel writes nothing more to it.
func (d *FaultyDisk) ReadOnly() {
	d.t.Helper()
	mounts, err := os.ReadFile("/proc/self/mounts")
	OK(d.t, err)
	before, _, _ := strings.Cut(string(mounts), " "+d.Dir+" ")
	device := filepath.Base(before[strings.LastIndex(before, "\n")+1:])
	OK(d.t, os.WriteFile(filepath.Join("/sys/fs/ext4", device, "trigger_fs_error"), []byte("1"), 0o200))
}

// Restart is what a restart of the machine leaves: what is on the disk. No file may be open.
func (d *FaultyDisk) Restart() {
	d.t.Helper()
	d.Mend()
	d.run("umount", d.Dir)
	d.run("mount", "-o", faultyMount, d.image, d.Dir)
}

// An extent is a part of a file in one piece on the disk.
type extent struct{ physical, length int64 }

// extents asks the file system where a part of a file is: FS_IOC_FIEMAP, see linux/fiemap.h.
func (d *FaultyDisk) extents(path string, from, length int64) (list []extent) {
	d.t.Helper()
	const (
		ioctl      = 0xc020660b
		synced     = 1 // FIEMAP_FLAG_SYNC
		maxExtents = 64
	)
	var m struct {
		start, length        uint64
		flags, mapped, count uint32
		_                    uint32
		extents              [maxExtents]struct {
			logical, physical, length uint64
			_                         [2]uint64
			flags                     uint32
			_                         [3]uint32
		}
	}
	m.start, m.length, m.flags, m.count = uint64(from), uint64(length), synced, maxExtents
	f, err := os.Open(path)
	OK(d.t, err)
	defer f.Close()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctl, uintptr(unsafe.Pointer(&m))); errno != 0 {
		d.t.Fatalf("the extents of %s: %v", path, errno)
	}
	if m.mapped == 0 || m.mapped == maxExtents {
		d.t.Fatalf("%s has %d extents", path, m.mapped)
	}
	for _, e := range m.extents[:m.mapped] {
		begin, end := max(from, int64(e.logical)), min(from+length, int64(e.logical+e.length))
		list = append(list, extent{int64(e.physical) + begin - int64(e.logical), end - begin})
	}
	return list
}
