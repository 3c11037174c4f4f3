// Package boltfile opens bbolt files that may be damaged. bbolt maps a file into memory and trusts it: a truncated file
// ends the process with a bus error. [Open] checks the file first and returns an error that says what is wrong.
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

// The layout of a bbolt file's first two pages: a page header of 16 bytes, then the meta record.
const (
	pageHeader  = 16
	metaSize    = 64
	metaMagic   = 0xED0CDAED
	metaVersion = 2
	minPageSize = 1 << 9
	maxPageSize = 1 << 16
)

// lockTimeout is how long a file's lock is waited for. A process that this one starts shares its locks until it runs
// its program, which takes a moment on a busy machine.
const lockTimeout = time.Second

// initialMmap is the address space for a file: 64 GiB, or 64 MiB on 32-bit machines. It takes no memory. Since bbolt
// never has to map the file anew, growth of the file never waits for a reader.
const initialMmap = 1 << (26 + 10*(^uint(0)>>63))

const (
	// spaceShare is the part of a limited address space that a file gets at first.
	spaceShare = 8
	// minMmap is the least address space that is tried.
	minMmap = 64 << 20
)

// mmapSize is the address space for a file to begin with. A file that outgrows it is mapped anew, and waits for its
// readers.
func mmapSize() int {
	size := initialMmap
	for limit := AddressSpace(); limit > 0 && int64(size) > limit/spaceShare && size > minMmap; {
		size /= 2
	}
	return size
}

// ErrDamaged matches the error for a file that is no bbolt file, or not a whole one.
var ErrDamaged = errors.New("file is damaged or not a bbolt file")

// Options are the options for all our files. Every transaction is synced. The freelist is not written; bbolt rebuilds
// it when it opens the file.
func Options() *bbolt.Options {
	return &bbolt.Options{
		Timeout:         lockTimeout,
		NoFreelistSync:  true,
		FreelistType:    bbolt.FreelistMapType,
		InitialMmapSize: mmapSize(),
	}
}

// Open checks the file, if there is one, and opens it; a missing one is created with mode 0600.
func Open(path string) (db *bbolt.DB, err error) {
	if err := Check(path, nil); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	return OpenChecked(path)
}

// OpenChecked opens a file that Check has just found to be whole; a missing one is created with mode 0600.
func OpenChecked(path string) (db *bbolt.DB, err error) {
	err = With(path, func(o *bbolt.Options) (err error) {
		db, err = bbolt.Open(path, 0o600, o)
		return err
	})
	return db, err
}

// With calls open with Options for a file that Check has just found to be whole. If a new file can't be created, as
// on a full disk, With removes its remains, which the next start would take for a damaged file.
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
		err = fmt.Errorf("%w for the file: the address space of the process is limited (ulimit -v)", err)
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

// Settle makes sure that the disk has what reads of the file return, after a write that may have failed. bbolt syncs a
// transaction's pages before it writes the meta record. If the sync of that record fails, the kernel still has the
// record in memory, as if it were on disk: the transaction is there, until the machine is restarted. And the next one
// would write over pages that the disk's own record needs. For what lies behind the last page see [fsutil.Forget].
func Resync(db *bbolt.DB, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	if fi, err := f.Stat(); err == nil { // what is mapped is not forgotten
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

// resyncIfUnlocked settles a file that nobody has opened, if there is one.
func resyncIfUnlocked(path string) error {
	f, err := os.Open(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	if fi, err := f.Stat(); err != nil || fi.Size() == 0 {
		return err
	}
	switch err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); { // as bbolt does
	case errors.Is(err, unix.EWOULDBLOCK):
		return nil // which bbolt will say
	case err != nil:
		return err
	}
	return resync(f)
}

// A Visit is given each key and value of a file, and the bucket that they are in, in the order of the keys. A
// bucket comes before what is in it, as a key with the value nil, in the bucket nil; what a bucket within a bucket
// holds is given as the outer one's. The slices are the file's own, and good until Visit returns. An error ends the
// Check.
type Visit func(bucket, key, value []byte) error

// Check holds the whole file against the rules of its format, so that bbolt meets nothing in it that it would panic
// over: bbolt looks for free pages when it opens a file, in a goroutine that Guard does not reach. On the way it shows
// what is there to visit, if that is not nil. An empty file passes: bbolt fills it.
func Check(path string, visit Visit) error {
	_, _, err := Measure(path, visit)
	return err
}

// Measure is Check, and tells how many bytes of pages the file has, and how many of them are in use. The others are
// free for what is stored next.
func Measure(path string, visit Visit) (size, used int64, err error) {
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
		return 0, 0, fmt.Errorf("%s: %w: it is cut short, %d bytes of %d", path, ErrDamaged, fi.Size(), size)
	}
	pages, err := checkTree(f, m, visit)
	if err != nil {
		return 0, 0, fmt.Errorf("%s: %w", path, err)
	}
	return size, pages * int64(m.pageSize), nil
}

// newestMeta reads the two meta records and returns the valid one of the last transaction.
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
		return newest, fmt.Errorf("%w: it has no valid meta page", ErrDamaged)
	}
	return newest, nil
}

type meta struct {
	pageSize       uint32
	root, freelist uint64 // page numbers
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

// Keys are those in one bucket of the file, which is checked.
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
		err = fmt.Errorf("%s: %w: it has no %q", path, ErrDamaged, bucket)
	}
	return keys, err
}
