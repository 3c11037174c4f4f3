// Package boltfile safely opens and accesses bbolt files that may be damaged. bbolt memory-maps a file and trusts its
// contents, so a truncated file crashes the process with a bus error. [Open] validates the file first and returns a
// descriptive error. [Mapped] and [Guard] turn later faults and panics into errors.
package boltfile

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"io"
	"os"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"

	"github.com/distcache/distcache/raftstore/internal/base/fsutil"
)

// These constants describe the layout of a bbolt file's first two pages: a 16-byte page header, then the meta record.
const (
	pageHeader  = 16
	metaSize    = 64
	metaMagic   = 0xED0CDAED
	metaVersion = 2
	minPageSize = 1 << 9
	maxPageSize = 1 << 16
)

// lockTimeout is how long to wait for a bbolt file's lock. Even after this process closes a file, a child process can
// hold the lock briefly, between its fork and its exec.
const lockTimeout = time.Second

// initialMmap is the address space mapped per file: 64 GiB, or 64 MiB on 32-bit machines. It uses no memory. With a
// mapping this large bbolt does not need to remap, so growing the file never waits for readers.
const initialMmap = 1 << (26 + 10*(^uint(0)>>63))

const (
	// spaceShare is the divisor that limits a file's initial memory mapping: with 8, the mapping may use an eighth of
	// the process's address space limit.
	spaceShare = 8
	// minMmap is the smallest initial mapping to try, in bytes.
	minMmap = 64 << 20
)

// mmapSize returns the initial mapping size for a file, in bytes. A file that outgrows its mapping must be remapped,
// which waits for its readers.
func mmapSize() int {
	size := initialMmap
	for limit := AddressSpace(); limit > 0 && int64(size) > limit/spaceShare && size > minMmap; {
		size /= 2
	}
	return size
}

// ErrDamaged means that a file is corrupt, truncated or not a bbolt file.
var ErrDamaged = errors.New("file is damaged or not a bbolt file")

// Options returns the bbolt options used for all files. Every transaction is fsynced. The freelist is not stored
// unless the file's user asks for it; see Usage.NeedsFreelist.
func Options() *bbolt.Options {
	return &bbolt.Options{
		Timeout:         lockTimeout,
		NoFreelistSync:  true,
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: mmapSize(),
	}
}

// Open validates and opens the bbolt file at path. A missing file is created with mode 0600.
func Open(path string) (db *bbolt.DB, err error) {
	if err := Check(path, nil); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return OpenChecked(path)
}

// OpenChecked is like Open, but skips validation. Use it for a file that has just passed Check.
func OpenChecked(path string) (db *bbolt.DB, err error) {
	err = With(path, func(o *bbolt.Options) (err error) {
		db, err = bbolt.Open(path, 0o600, o)
		return err
	})
	return db, err
}

// With opens the bbolt file at path through the callback open, which must use the options that it is given. If address
// space runs out, the callback is called again with a smaller mapping size. An existing file must have just passed
// Check.
//
// If a new file cannot be created, for example on a full disk, the partial file is removed. It would look damaged at
// the next start.
func With(path string, open func(*bbolt.Options) error) error {
	_, missing := os.Lstat(path)
	if err := resyncIfUnlocked(path); err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	opts := Options()
	err := Guard(path, func() error { return open(opts) })
	for errors.Is(err, unix.ENOMEM) && opts.InitialMmapSize > minMmap {
		opts.InitialMmapSize /= 2
		err = Guard(path, func() error { return open(opts) })
	}
	if errors.Is(err, unix.ENOMEM) {
		err = fmt.Errorf("%w to map the file: raise the process's address space limit (ulimit -v)", err)
	}
	if errors.Is(err, bolterrors.ErrTimeout) {
		return fmt.Errorf("%s is in use by another process", path)
	}
	if err != nil && errors.Is(missing, os.ErrNotExist) {
		os.Remove(path)
	}
	if err != nil {
		return fmt.Errorf("open %s: %w", path, err)
	}
	return nil
}

// Resync rewrites and fsyncs the newest meta page of db, so that the disk matches what reads return after a write that
// may have failed.
//
// bbolt fsyncs a transaction's pages before it writes the meta page. If the fsync of the meta page fails, the kernel
// still caches that page as if it were on disk. The transaction then appears committed until the machine reboots, and
// the next transaction would overwrite pages that the on-disk meta page still references. For the space after the last
// page, see [fsutil.DropPageCache].
func Resync(db *bbolt.DB, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	// The resync below evicts pages from the kernel's page cache. Unmap them first, because the kernel keeps pages that
	// are mapped.
	if fi, err := f.Stat(); err == nil {
		unmap(db, fi.Size())
	}
	return resync(f)
}

func resync(f *os.File) error {
	m, err := newestMeta(f)
	if err != nil {
		return err
	}
	at := int64(m.txid%2) * int64(m.pageSize)
	page := make([]byte, m.pageSize)
	if _, err := f.ReadAt(page, at); err != nil {
		return err
	}
	if err := fsutil.DropPageCache(f.Name(), int64(m.pages)*int64(m.pageSize)); err != nil {
		return err
	}
	return fsutil.WriteAt(f.Name(), page, at)
}

// resyncIfUnlocked rewrites and fsyncs the newest meta page of the file at path; Resync explains why. It does nothing
// if the file is missing, empty or locked.
func resyncIfUnlocked(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0) // NFS grants an exclusive lock only on a file that is open for writing.
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer fsutil.Flocked{File: f}.Close()
	if fi, err := f.Stat(); err != nil || fi.Size() == 0 {
		return err
	}
	switch err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); { // the same lock that bbolt takes
	case errors.Is(err, unix.EWOULDBLOCK):
		return nil // bbolt will report that the file is locked
	case err != nil:
		return err
	}
	return resync(f)
}

// A Visit function is called by Check for each key and value in a file, in key order, with the name of the enclosing
// top-level bucket. A bucket is visited before its contents, as a key with a nil value; for a top-level bucket, the
// bucket argument is nil too. The contents of nested buckets are reported under their top-level bucket. The slices are
// valid only during the call. Returning an error stops Check.
type Visit func(bucket, key, value []byte) error

// Check validates the structure of the entire bbolt file at path, and calls visit, if not nil, for each key. An empty
// file is valid, because bbolt initializes it.
//
// The check is needed because bbolt scans for free pages on its own goroutine when it opens a file, and Guard cannot
// recover a panic there.
func Check(path string, visit Visit) error {
	_, _, err := Measure(path, Layout{}, visit)
	return err
}

// A Layout names the top-level buckets that a check treats specially. Either name may be nil.
type Layout struct {
	// AnyOrder names a bucket whose keys may be visited in any order. That saves most disk requests if the file does
	// not fit into the page cache.
	AnyOrder []byte
	// OutOfLine names a bucket whose nested buckets hold one value each; see PutOutOfLine. Such a value is visited as
	// if it were in the top-level bucket, and its nested bucket is not visited.
	OutOfLine []byte
}

// Measure is like Check, but also returns the total size of the file's pages and the size of the pages in use, in
// bytes. The remaining pages are free for reuse.
func Measure(path string, layout Layout, visit Visit) (size, used int64, err error) {
	f, err := os.Open(path)
	if err != nil {
		return 0, 0, err
	}
	defer f.Close()
	fi, err := f.Stat()
	if err != nil || fi.Size() == 0 {
		return 0, 0, err
	}
	m, err := newestMeta(f)
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %w", path, err)
	}
	size = int64(m.pages) * int64(m.pageSize)
	if fi.Size() < size {
		return 0, 0, fmt.Errorf("%s: %w: truncated to %d of %d bytes", path, ErrDamaged, fi.Size(), size)
	}
	pages, err := checkTree(f, m, layout, visit)
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %w", path, err)
	}
	return size, pages * int64(m.pageSize), nil
}

// newestMeta reads both meta pages and returns the valid one with the higher transaction ID.
func newestMeta(f io.ReaderAt) (newest meta, err error) {
	newest, ok := readMeta(f, 0)
	sizes := []int64{int64(newest.pageSize)}
	if !ok {
		sizes = sizes[:0]
		for s := int64(minPageSize); s <= maxPageSize; s *= 2 {
			sizes = append(sizes, s)
		}
	}
	for _, s := range sizes {
		if second, ok2 := readMeta(f, s); ok2 && (!ok || second.txid > newest.txid) {
			newest, ok = second, true
		}
	}
	if !ok {
		return newest, fmt.Errorf("%w: no valid meta page", ErrDamaged)
	}
	return newest, nil
}

type meta struct {
	pageSize       uint32
	root, freelist uint64 // root and freelist are page numbers.
	pages, txid    uint64
}

func readMeta(r io.ReaderAt, at int64) (meta, bool) {
	b := make([]byte, metaSize)
	if _, err := r.ReadAt(b, at+pageHeader); err != nil {
		return meta{}, false
	}
	order := binary.NativeEndian
	if order.Uint32(b) != metaMagic || order.Uint32(b[4:]) != metaVersion {
		return meta{}, false
	}
	h := fnv.New64a()
	h.Write(b[:metaSize-8])
	if order.Uint64(b[56:]) != h.Sum64() {
		return meta{}, false
	}
	m := meta{
		pageSize: order.Uint32(b[8:]),
		root:     order.Uint64(b[16:]),
		freelist: order.Uint64(b[32:]),
		pages:    order.Uint64(b[40:]),
		txid:     order.Uint64(b[48:]),
	}
	if m.pageSize < minPageSize || m.pageSize > maxPageSize || m.pages > 1<<40 {
		return meta{}, false
	}
	return m, true
}

// Keys validates the bbolt file at path and returns the keys in the given top-level bucket.
func Keys(path, bucket string) (keys []string, err error) {
	found := false
	err = Check(path, func(in, key, _ []byte) error {
		switch {
		case in == nil && string(key) == bucket:
			found = true
		case string(in) == bucket:
			keys = append(keys, string(key))
		}
		return nil
	})
	if err == nil && !found {
		err = fmt.Errorf("%s: %w: bucket %q is missing", path, ErrDamaged, bucket)
	}
	return keys, err
}
