package boltfile

import (
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"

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
// f may be called twice, so it must keep no state. bbolt drops the errno when it fails to grow the file, so Update
// extends the file itself to learn the cause, and retries the transaction if that succeeds.
func Update(db *bbolt.DB, path string, f func(*bbolt.Tx) error) error {
	hasCommitFailed, err := update(db, f)
	if !hasCommitFailed || !mayBeGrowthFailure(err) {
		return err
	}
	if why := lengthen(path); why != nil {
		return why
	}
	_, err = update(db, f)
	return err
}

// UpdateOnce is like Update, but never retries the transaction. Use it if f keeps state, or if earlier transactions
// were not fsynced: bbolt grows a file with an fsync, whose failure may have dropped their pages.
func UpdateOnce(db *bbolt.DB, f func(*bbolt.Tx) error) error {
	hasCommitFailed, err := update(db, f)
	if hasCommitFailed && mayBeGrowthFailure(err) {
		return withErrno(err)
	}
	return err
}

// update makes one attempt of Update. hasCommitFailed is true if err comes from the commit, and not from f.
func update(db *bbolt.DB, f func(*bbolt.Tx) error) (hasCommitFailed bool, err error) {
	committing := false
	err = Mapped(func() error {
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
	if !committing || err == nil {
		return false, err
	}
	if damage := checkFreelist(db); errors.Is(damage, ErrDamaged) {
		return true, damage
	}
	return true, err
}

// withErrno restores the errno of a full or read-only disk in err, a failure to grow a file. bbolt keeps only its text.
func withErrno(err error) error {
	for _, errno := range []unix.Errno{unix.ENOSPC, unix.EDQUOT, unix.EROFS} {
		if text, ok := strings.CutSuffix(err.Error(), errno.Error()); ok {
			return fmt.Errorf("%s%w", text, errno)
		}
	}
	return err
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
