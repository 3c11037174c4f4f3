//go:build !linux

package fsutil

import (
	"errors"
	"math"
	"os"
)

// Space is the number of bytes that can still be written to the file system of a directory, and the number of all that
// it can hold, where that can be told.
func Space(string) (free, size int64, err error) { return math.MaxInt64, math.MaxInt64, nil }

// Allocate sets room on the disk aside for a part of a file, where that can be done.
func Allocate(*os.File, int64, int64) error { return errors.ErrUnsupported }

// Allocated is the number of bytes that a file takes up on the disk, where that can be told.
func Allocated(*os.File) (int64, error) { return 0, errors.ErrUnsupported }

// Forget has the kernel forget what it has in memory of a file from a place on, where that can be done.
func DropPageCache(string, int64) error { return nil }

func exchange(string, string) error { return errors.ErrUnsupported }
