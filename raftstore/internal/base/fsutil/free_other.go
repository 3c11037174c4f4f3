//go:build !linux

package fsutil

import (
	"errors"
	"os"
)

// Space returns UnmeasuredSpace as both the free space and the size, because disk space is measured only on Linux.
func Space(string) (free, size int64, err error) { return UnmeasuredSpace, UnmeasuredSpace, nil }

// IsOutOfInodes returns false, because inodes are counted only on Linux.
func IsOutOfInodes(string) bool { return false }

// Allocate returns errors.ErrUnsupported, because disk space is preallocated only on Linux.
func Allocate(*os.File, int64, int64) error { return errors.ErrUnsupported }

// Allocated returns errors.ErrUnsupported, because a file's disk usage is measured only on Linux.
func Allocated(*os.File) (int64, error) { return 0, errors.ErrUnsupported }

// DropPageCache does nothing on systems other than Linux.
func DropPageCache(string, int64) error { return nil }

func exchange(string, string) error { return errors.ErrUnsupported }
