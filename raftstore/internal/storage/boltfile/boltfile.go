// Package boltfile safely opens and accesses bbolt files that may be damaged. bbolt memory-maps a file and trusts its
// contents, so a truncated file crashes the process with a bus error. [Open] validates the file first and returns a
// descriptive error. [Mapped] and [Guard] turn later faults and panics into errors.
package boltfile

import (
	"errors"
	"fmt"
	"os"
	"time"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"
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
