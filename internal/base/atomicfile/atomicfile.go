// Package atomicfile writes output files atomically: a reader sees either the old file or the complete new file.
package atomicfile

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// A File is a temporary file in the directory of its destination. Commit renames it to the destination, so readers
// never see a partly written file.
type File struct {
	*os.File
	path     string
	written  int64 // written is the result of Stored.
	unsynced int   // unsynced is the number of bytes that Write has written since its last fsync.
}

// maxUnsyncedBytes limits how much data one fsync has to write. An fsync of a whole large file, such as a backup, would
// stall a Raft log on the same disk for seconds.
const maxUnsyncedBytes = 4 << 20

// Create opens a temporary file that replaces path when it is committed. If path is a symbolic link, the link is kept
// and its target is replaced. Create fails if path exists and is not a regular file, such as a device.
func Create(path string, mode fs.FileMode) (*File, error) {
	path, err := resolveTarget(path)
	if err != nil {
		return nil, err
	}
	dir, name := filepath.Split(path)
	f, err := os.OpenFile(filepath.Join(dir, "."+name+"."+rand.Text()[:8]), os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	// Drop the temporary file's name from the error, because it means nothing to the user.
	if pathErr := (*fs.PathError)(nil); errors.As(err, &pathErr) {
		return nil, fmt.Errorf("cannot create a file in %s: %w", filepath.Dir(path), pathErr.Err)
	} else if err != nil {
		return nil, err
	}
	return &File{File: f, path: path}, nil
}

// resolveTarget returns the path of the file to replace, following symbolic links. It rejects dangling links and files
// that are not regular.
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
		return "", fmt.Errorf("%s is a symbolic link to a file that does not exist", path)
	}
	return path, nil
}

// Write writes p to the temporary file. It fsyncs the file after every maxUnsyncedBytes.
func (f *File) Write(p []byte) (int, error) {
	n, err := f.File.Write(p)
	f.written += int64(n)
	f.unsynced += n
	if err == nil && f.unsynced >= maxUnsyncedBytes {
		err = f.sync()
	}
	return n, err
}

func (f *File) sync() error {
	err := f.Sync()
	if err != nil {
		f.written -= int64(f.unsynced)
	}
	f.unsynced = 0
	return err
}

// Stored returns the number of bytes that Write has written, except those whose fsync has failed. If the disk has
// become full, that is how much room it had.
func (f *File) Stored() int64 { return f.written }

// Commit fsyncs the temporary file, renames it to the destination path, and fsyncs the directory.
func (f *File) Commit() error { return f.commit(os.Rename) }

// CommitNew is like Commit, but fails with [fs.ErrExist] instead of replacing a file. Of several concurrent calls for
// one destination only one succeeds, unless the file system has no hard links.
func (f *File) CommitNew() error {
	return f.commit(func(from, to string) error {
		err := os.Link(from, to)
		if err == nil || errors.Is(err, fs.ErrExist) {
			return err
		}
		if _, err := os.Lstat(to); err == nil {
			return fs.ErrExist
		}
		return os.Rename(from, to)
	})
}

func (f *File) commit(publish func(from, to string) error) error {
	err := f.sync()
	if err == nil {
		err = publish(f.Name(), f.path)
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

// Close closes the file, and removes its temporary name.
func (f *File) Close() error {
	err := f.File.Close()
	_ = os.Remove(f.Name()) // fails harmlessly after Commit has renamed the file
	return err
}
