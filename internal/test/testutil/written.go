//go:build unix

package testutil

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// Written returns the contents of a file up to the last block that was ever written. It omits preallocated space after
// that block, which makes up most of a Raft log file.
func Written(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	end := int64(0)
	for {
		data, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // no data after this offset
			b := make([]byte, end)
			_, err := io.ReadFull(io.NewSectionReader(f, 0, end), b)
			return b, err
		}
		if err == nil {
			end, err = f.Seek(data, unix.SEEK_HOLE)
		}
		if err != nil {
			return nil, err
		}
	}
}

// FileWith returns the path of a file below dir that contains text, or "" if there is none. It ignores a file that is
// removed during the search.
func FileWith(dir, text string) (found string, err error) {
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := Written(path)
		if bytes.Contains(content, []byte(text)) {
			found = path
			return fs.SkipAll
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	return found, err
}
