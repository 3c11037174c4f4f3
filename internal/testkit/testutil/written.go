//go:build unix

package testutil

import (
	"errors"
	"io"
	"os"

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
