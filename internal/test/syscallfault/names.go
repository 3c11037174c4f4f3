//go:build linux && amd64

package syscallfault

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// A nameJournal is an undo log of the changes to each directory since its last successful fsync. It executes renames
// and removals itself, so that it records only those that have happened.
type nameJournal struct {
	attic  string // attic is a directory that keeps the files that have been removed or replaced.
	kept   int    // kept counts the files in the attic.
	undo   map[string][]func() error
	atRisk map[string]bool // atRisk holds the directories whose changes a power cut loses.
}

func newNameJournal(attic string) *nameJournal {
	return &nameJournal{attic: attic, undo: map[string][]func() error{}, atRisk: map[string]bool{}}
}

// record adds a step that undoes a change of the name path.
func (j *nameJournal) record(path string, undo func() error) {
	dir := filepath.Dir(path)
	j.undo[dir] = append(j.undo[dir], undo)
}

// sync records a successful fsync of the directory dir.
func (j *nameJournal) sync(dir string) {
	delete(j.undo, dir)
	delete(j.atRisk, dir)
}

// beforeCreate records that the file at path is about to be created.
func (j *nameJournal) beforeCreate(path string) {
	j.record(path, func() error { return os.Remove(path) })
}

// keep returns a function that brings back the file or empty directory at path after its name has been taken away.
func (j *nameJournal) keep(path string) (restore func() error, err error) {
	switch {
	case !exists(path):
		return func() error { return nil }, nil
	case isDirectory(path):
		return func() error { return os.Mkdir(path, 0o700) }, nil
	}
	j.kept++
	kept := filepath.Join(j.attic, strconv.Itoa(j.kept))
	return func() error { return os.Rename(kept, path) }, os.Link(path, kept)
}

// remove is like unlinkat(2).
func (j *nameJournal) remove(path string, flags int) error {
	restore, err := j.keep(path)
	if err != nil {
		return err
	}
	if err := unix.Unlinkat(unix.AT_FDCWD, path, flags); err != nil {
		return err
	}
	j.record(path, restore)
	return nil
}

// rename is like renameat2(2). The change belongs to the directory of the new name.
func (j *nameJournal) rename(from, to string, flags uint) error {
	restore, err := j.keep(to)
	if err != nil {
		return err
	}
	if err := unix.Renameat2(unix.AT_FDCWD, from, unix.AT_FDCWD, to, flags); err != nil {
		return err
	}
	j.record(to, restore)
	j.record(to, func() error { return os.Rename(to, from) })
	return nil
}

// revert undoes the changes of the directories that are at risk, and forgets all others.
func (j *nameJournal) revert() error {
	for dir := range j.atRisk {
		for _, undo := range slices.Backward(j.undo[dir]) {
			// A file is missing if its creation has failed, or if it has moved on to another directory.
			if err := undo(); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	clear(j.undo)
	clear(j.atRisk)
	return nil
}
