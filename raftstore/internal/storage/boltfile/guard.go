package boltfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"

	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
	"golang.org/x/sys/unix"
)

// bbolt reads its files as mapped memory. A block that the disk can't read is a fault of that memory, which ends the
// process unless the goroutine has asked for a panic instead; a damaged page is a panic of bbolt. So whoever reads a
// file does so by the functions here.

// An UnreadableError is an ErrDamaged: the disk can't read a block of the file.
type UnreadableError struct {
	At int64 // a byte of the block, counted from the beginning of the file; -1: it is not known
}

func (e *UnreadableError) Error() string {
	if e.At < 0 {
		return "the disk can't read a block of the file"
	}
	return fmt.Sprintf("the disk can't read the block of the file at byte %d", e.At)
}

// Is has errors.Is take it for an ErrDamaged.
func (e *UnreadableError) Is(target error) bool { return target == ErrDamaged }

// Mapped runs a function that reads a file through bbolt. It turns a panic over a damaged page, or over a block that
// can't be read, into an error.
func Mapped(f func() error) error {
	_, err := mapped(f)
	return err
}

// Guard is Mapped, with an error that names the file at path.
func Guard(path string, f func() error) error {
	panicked, err := mapped(f)
	if panicked {
		err = fmt.Errorf("%s: %w", path, err)
	}
	return err
}

func mapped(f func() error) (panicked bool, err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch p := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }: // of a fault
			panicked, err = true, &UnreadableError{At: fileOffset(p.Addr())}
		default:
			panicked, err = true, fmt.Errorf("%w (%v)", ErrDamaged, p)
		}
	}()
	return false, f()
}

// View is bbolt's, by Mapped.
func View(db *bbolt.DB, f func(*bbolt.Tx) error) error {
	return Mapped(func() error { return db.View(f) })
}

// Update is bbolt's, for the file that db has at path, by Mapped. bbolt's own reads the whole file after a panic, in a
// goroutine of its own, which a block that can't be read would end with the process.
//
// f may be called twice: bbolt tells only in words why a file could not be made longer, so Update finds out by doing
// that itself.
func Update(db *bbolt.DB, path string, f func(*bbolt.Tx) error) error {
	for again := false; ; again = true {
		committing := false
		err := Mapped(func() error {
			tx, err := db.Begin(true)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }() // unless it is committed
			if err := f(tx); err != nil {
				return err
			}
			committing = true
			return tx.Commit()
		})
		errno := unix.Errno(0)
		if err == nil || !committing || again || errors.As(err, &errno) || errors.Is(err, ErrDamaged) {
			return err
		}
		if why := lengthen(path); why != nil {
			return why
		}
	}
}

// Write is like Update, for a library that runs its own write transaction on the file at path. It may call transaction
// twice.
func Write(path string, transaction func() error) error {
	err := Mapped(transaction)
	errno := unix.Errno(0)
	if err == nil || errors.As(err, &errno) || errors.Is(err, ErrDamaged) ||
		errors.Is(err, bolterrors.ErrDatabaseNotOpen) {
		return err
	}
	if why := lengthen(path); why != nil {
		return why
	}
	return Mapped(transaction)
}

// extendBytes is by how much Update makes a file longer, which takes no room: more than a transaction of ours needs.
const extendBytes = 128 << 20

func lengthen(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	size, err := f.Seek(0, io.SeekEnd)
	if err == nil {
		err = f.Truncate(size + extendBytes)
	}
	return errors.Join(err, f.Close())
}
