package main

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// mountDisk mounts a tmpfs of diskBytes on the directory dir.
func mountDisk(dir string) error {
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprint("mode=700,size=", diskBytes)); err != nil {
		return fmt.Errorf("cannot mount a small disk, which needs root: %w", err)
	}
	return nil
}

func unmountDisk(dir string) error {
	if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmounting %s: %w", dir, err)
	}
	return nil
}

// leaveFree grows or shrinks an unrelated file in dir, so that its file system has the given number of bytes free.
func leaveFree(dir string, free int64) error {
	f, err := os.OpenFile(filepath.Join(dir, "other"), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil {
		return err
	}
	excess := int64(fs.Bavail)*int64(fs.Bsize) - free
	if excess <= 0 {
		return f.Truncate(max(info.Size()+excess, 0))
	}
	for {
		if err := unix.Fallocate(int(f.Fd()), 0, info.Size(), excess); err != unix.EINTR {
			return os.NewSyscallError("fallocate", err)
		}
	}
}
