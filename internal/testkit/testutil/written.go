//go:build unix

package testutil

import (
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

// Written is like os.ReadFile, but omits the preallocated space at the end of the file that was never written. Most of
// a Raft log file is such space.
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
