package testutil

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// A FaultyDisk is a disk that can inject I/O errors. It can make reads fail. It can also lose writes, so that the data
// stays in the page cache and fsync fails.
//
// It is an ext4 file system on a loop device, whose image file is on a small tmpfs. To lose writes, it punches a hole
// in the image and fills the tmpfs. The device then has no space to write that part of the image.
type FaultyDisk struct {
	Dir string // mount point

	t     testing.TB
	outer string // mount point of the tmpfs that holds the image
	image string
	// The field kept saves the disk contents that were removed to simulate lost writes. Its keys are offsets in the
	// disk image.
	kept      map[int64][]byte
	freeSpace func() // deletes the file that fills the tmpfs; nil if the tmpfs is not full
}

const (
	faultySize     = 96 << 20
	faultyOverhead = 2 << 20 // extra bytes for the metadata of the tmpfs

	faultyMount = "loop,errors=remount-ro"
)

// NewFaultyDisk mounts a FaultyDisk of 96 MiB until the test ends. It calls [Missing] without root, loop devices or
// mkfs.ext4.
func NewFaultyDisk(t testing.TB) *FaultyDisk {
	t.Helper()
	if _, err := os.Stat("/dev/loop-control"); err != nil || os.Geteuid() != 0 {
		Missing(t, "this test needs a loop device, which requires root")
	}
	Needs(t, "mkfs.ext4")
	outer := SmallDisk(t, faultySize+faultyOverhead)
	d := &FaultyDisk{t: t, outer: outer, image: filepath.Join(outer, "image"), Dir: t.TempDir()}
	d.allocate()
	d.run("mkfs.ext4", "-q", "-b", "4096", "-m", "0", "-J", "size=4", "-E",
		"nodiscard,lazy_itable_init=0,lazy_journal_init=0", d.image)
	d.allocate() // Allocate the whole disk image again, because mkfs has punched holes in it.
	if out, err := exec.Command("mount", "-o", faultyMount, d.image, d.Dir).CombinedOutput(); err != nil {
		Missing(t, "this test needs a loop device: %s", out)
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

// Lose makes the disk lose all writes to a byte range of the file at path, until Restart or Mend is called. The range
// keeps its old contents. It must be aligned to 4 KiB and already allocated on the disk.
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

// Mend ends the write failures that [FaultyDisk.Lose] started, so that writes to the disk succeed again.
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

// Break simulates bad sectors. It finds the disk block that holds the given byte offset of the file at path. For the
// rest of the test, reads of that block and of all later blocks on the disk fail.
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

// BreakBlocksWith is like Break, but only the blocks of the file that contain text become unreadable. It keeps the
// other blocks in the page cache, by mapping them until the test ends.
func (d *FaultyDisk) BreakBlocksWith(path string, text []byte) {
	d.t.Helper()
	contents, err := os.ReadFile(path)
	OK(d.t, err)
	f, err := os.Open(path)
	OK(d.t, err)
	defer f.Close()
	size := os.Getpagesize()
	for at := 0; at+size <= len(contents); at += size {
		if bytes.Contains(contents[at:at+size], text) {
			continue
		}
		page, err := unix.Mmap(int(f.Fd()), int64(at), size, unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
		OK(d.t, err)
		d.t.Cleanup(func() { OK(d.t, unix.Munmap(page)) })
	}
	d.Break(path, int64(bytes.Index(contents, text)/size*size))
}

// ReadOnly triggers an ext4 error, after which the kernel makes the file system read-only.
func (d *FaultyDisk) ReadOnly() {
	d.t.Helper()
	mounts, err := os.ReadFile("/proc/self/mounts")
	OK(d.t, err)
	before, _, _ := strings.Cut(string(mounts), " "+d.Dir+" ")
	device := filepath.Base(before[strings.LastIndex(before, "\n")+1:])
	OK(d.t, os.WriteFile(filepath.Join("/sys/fs/ext4", device, "trigger_fs_error"), []byte("1"), 0o200))
}

// Restart simulates a reboot by remounting the file system, which discards the page cache. No file may be open.
func (d *FaultyDisk) Restart() {
	d.t.Helper()
	d.Mend()
	d.run("umount", d.Dir)
	d.run("mount", "-o", faultyMount, d.image, d.Dir)
}

// An extent is a contiguous range of bytes on the disk.
type extent struct{ physical, length int64 }

// extents returns the disk locations of a byte range of the file at path. It uses FS_IOC_FIEMAP; see linux/fiemap.h.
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
	m.start = uint64(from)
	m.length = uint64(length)
	m.flags = synced
	m.count = maxExtents
	f, err := os.Open(path)
	OK(d.t, err)
	defer f.Close()
	if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), ioctl, uintptr(unsafe.Pointer(&m))); errno != 0 {
		d.t.Fatalf("cannot get the extents of %s: %v", path, errno)
	}
	if m.mapped == 0 || m.mapped == maxExtents {
		d.t.Fatalf("%s has %d extents, want 1 to %d", path, m.mapped, maxExtents-1)
	}
	for _, e := range m.extents[:m.mapped] {
		begin, end := max(from, int64(e.logical)), min(from+length, int64(e.logical+e.length))
		list = append(list, extent{int64(e.physical) + begin - int64(e.logical), end - begin})
	}
	return list
}
