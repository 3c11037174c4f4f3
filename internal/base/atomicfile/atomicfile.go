// Package atomicfile writes the files that people name, whole or not at all.
package atomicfile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// A File is written beside the one that it replaces in the end, so that nobody sees half of it.
type File struct {
	*os.File
	path string
}

// Create begins a file that is to be at the path. A symbolic link stays one: the file that it leads to is replaced.
// Whatever is there and no regular file, such as a device, is refused.
func Create(path string, mode fs.FileMode) (*File, error) {
	path, err := resolveTarget(path)
	if err != nil {
		return nil, err
	}
	dir, name := filepath.Split(path)
	f, err := os.OpenFile(filepath.Join(dir, "."+name+"."+rand.Text()[:8]), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if pathErr := (*fs.PathError)(nil); errors.As(err, &pathErr) { // whose path is that of the file for the time being
		return nil, fmt.Errorf("a file can't be made in %s: %w", filepath.Dir(path), pathErr.Err)
	} else if err != nil {
		return nil, err
	}
	return &File{f, path}, nil
}

// target is the path of the file to replace.
func resolveTarget(path string) (string, error) {
	switch info, err := os.Stat(path); {
	case err == nil && !info.Mode().IsRegular():
		return "", fmt.Errorf("%s is not a regular file", path)
	case err == nil:
		return filepath.EvalSymlinks(path)
	case !errors.Is(err, fs.ErrNotExist):
		return "", err
	}
	if _, err := os.Lstat(path); err == nil {
		return "", fmt.Errorf("%s is a symbolic link to a file that is not there", path)
	}
	return path, nil
}

// Commit puts the file in its place, when it is on disk.
func (f *File) Commit() error {
	err := f.Sync()
	if err == nil {
		err = os.Rename(f.Name(), f.path)
	}
	if err != nil {
		return err
	}
	d, err := os.Open(filepath.Dir(f.path))
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Close closes the file, and removes it if it was not committed.
func (f *File) Close() error {
	err := f.File.Close()
	_ = os.Remove(f.Name()) // fails if it was renamed
	return err
}
