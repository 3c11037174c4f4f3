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

// bbolt reads its files through a memory mapping. An unreadable disk block causes a memory fault, which kills the
// process unless the goroutine has called debug.SetPanicOnFault. A damaged page makes bbolt panic. All access to a
// bbolt file must therefore go through the functions in this file, which turn both into errors.

// An UnreadableError reports that a block of a memory-mapped file could not be read from disk. It matches ErrDamaged.
type UnreadableError struct {
	At int64 // At is a file offset within the unreadable block, or -1 if unknown.
}

func (e *UnreadableError) Error() string {
	if e.At < 0 {
		return "the disk can't read a block of the file"
	}
	return fmt.Sprintf("the disk can't read the block of the file at byte %d", e.At)
}

// Is reports whether target is ErrDamaged.
func (e *UnreadableError) Is(target error) bool { return target == ErrDamaged }

// Mapped calls f, which accesses a bbolt file. It converts a panic caused by a damaged page or an unreadable block into
// an error that matches ErrDamaged.
func Mapped(f func() error) error {
	_, err := mapped(f)
	return err
}

// Guard is like Mapped, but adds path to the error for a recovered panic.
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
		case interface{ Addr() uintptr }: // a memory fault
			panicked, err = true, &UnreadableError{At: fileOffset(p.Addr())}
		default:
			panicked, err = true, fmt.Errorf("%w (%v)", ErrDamaged, p)
		}
	}()
	return false, f()
}

// View is like db.View, but returns an error instead of panicking if the file is damaged or unreadable.
func View(db *bbolt.DB, f func(*bbolt.Tx) error) error {
	return Mapped(func() error { return db.View(f) })
}

// Update runs f in a write transaction on db, whose file is at path, and returns an error instead of panicking if the
// file is damaged. It avoids db.Update, which after a panic rescans the file on a separate goroutine, where an
// unreadable block would crash the process.
//
// f may be called twice. bbolt drops the errno when it fails to grow the file, so Update extends the file itself to
// learn the cause, and retries the transaction if that succeeds.
func Update(db *bbolt.DB, path string, f func(*bbolt.Tx) error) error {
	for again := false; ; again = true {
		committing := false
		err := Mapped(func() error {
			tx, err := db.Begin(true)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }() // a no-op after a commit
			if err := VersionOf(tx).checkFreelistHeader(); err != nil {
				return err
			}
			if err := f(tx); err != nil {
				return err
			}
			committing = true
			return tx.Commit()
		})
		if committing && err != nil {
			if damage := checkFreelist(db); errors.Is(damage, ErrDamaged) {
				return damage
			}
		}
		if !committing || again || !mayBeGrowthFailure(err) {
			return err
		}
		if why := lengthen(path); why != nil {
			return why
		}
	}
}

// Write calls transaction, which must run its own write transaction on the bbolt file at path. It handles damaged files
// and failures to grow the file as Update does, so it may call transaction twice.
func Write(path string, transaction func() error) error {
	err := Mapped(transaction)
	if !mayBeGrowthFailure(err) || errors.Is(err, bolterrors.ErrDatabaseNotOpen) {
		return err
	}
	if why := lengthen(path); why != nil {
		return why
	}
	return Mapped(transaction)
}

// mayBeGrowthFailure reports whether err may be bbolt's failure to grow a file, for which bbolt gives no errno.
func mayBeGrowthFailure(err error) bool {
	var errno unix.Errno
	return err != nil && !errors.As(err, &errno) && !errors.Is(err, ErrDamaged)
}

// extendBytes is how far Update and Write extend a file after a failed commit. It is more than any transaction needs,
// and uses no disk space because the extension is sparse.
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
