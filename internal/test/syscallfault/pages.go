//go:build linux && amd64

package syscallfault

import (
	"errors"
	"io"
	"maps"
	"os"

	"golang.org/x/sys/unix"
)

const pageBytes = 4096

// A pageCache knows which pages of each file differ from what the modelled disk holds. The real file has the cached
// contents. The key is an inode number.
type pageCache map[uint64]*cachedFile

// A cachedFile maps the offsets of a file's unsynced pages to the contents that the disk has for them.
type cachedFile struct {
	file  *os.File
	dirty map[int64][]byte // dirty holds the pages that the next fsync writes.
	lost  map[int64][]byte // lost holds the pages whose fsync has failed.
}

// find returns the entry of the file at path. It creates the entry if necessary.
func (c pageCache) find(path string) (*cachedFile, error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return nil, err
	}
	if c[st.Ino] == nil {
		file, err := os.OpenFile(path, os.O_RDWR, 0) // While the file is open, no other file can get its inode number.
		if err != nil {
			return nil, err
		}
		c[st.Ino] = &cachedFile{file: file, dirty: map[int64][]byte{}, lost: map[int64][]byte{}}
	}
	return c[st.Ino], nil
}

// beforeWrite marks the pages of a byte range as dirty.
func (f *cachedFile) beforeWrite(offset, length int64) error {
	for at := offset - offset%pageBytes; at < offset+length; at += pageBytes {
		switch {
		case f.dirty[at] != nil:
		case f.lost[at] != nil:
			f.dirty[at] = f.lost[at]
			delete(f.lost, at)
		default:
			f.dirty[at] = make([]byte, pageBytes)
			if _, err := f.file.ReadAt(f.dirty[at], at); err != nil && !errors.Is(err, io.EOF) {
				return err
			}
		}
	}
	return nil
}

// sync marks all pages as clean, whether the fsync has failed or not.
func (f *cachedFile) sync(hasFailed bool) {
	if hasFailed {
		maps.Copy(f.lost, f.dirty)
	}
	clear(f.dirty)
}

// truncate forgets the pages that begin at or after size.
func (f *cachedFile) truncate(size int64) {
	isGone := func(at int64, _ []byte) bool { return at >= size }
	maps.DeleteFunc(f.dirty, isGone)
	maps.DeleteFunc(f.lost, isGone)
}

// revert gives each unsynced page the contents that the disk has.
func (c pageCache) revert() error {
	for _, f := range c {
		info, err := f.file.Stat()
		if err != nil {
			return err
		}
		f.sync(true)
		f.truncate(info.Size())
		for at, page := range f.lost {
			if _, err := f.file.WriteAt(page[:min(pageBytes, info.Size()-at)], at); err != nil {
				return err
			}
		}
		clear(f.lost)
	}
	return nil
}

func (c pageCache) close() {
	for _, f := range c {
		f.file.Close()
	}
	clear(c)
}
