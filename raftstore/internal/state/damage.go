package state

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"

	"go.etcd.io/bbolt"
	"golang.org/x/sync/errgroup"

	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// This file deals with damage that the state file suffers while it is open. The invariants are:
//
//  1. A snapshot, a backup or a compaction succeeds only if the whole file passes the checksum tests of a startup.
//  2. The machine remembers any damage that it encounters, and keeps serving the items that are intact.
//  3. While damage is known, no byte of a snapshot or backup is sent until the file has passed those tests again. It
//     can pass, because the damaged item may have been deleted meanwhile.

// IsDamage reports whether err says that the state file is damaged, possibly beyond recognition.
func IsDamage(err error) bool {
	return errors.Is(err, boltfile.ErrDamaged) || errors.Is(err, ErrForeign)
}

// Damage returns the damage that has been found in the state file since it last passed a full check, or nil. It does
// not block.
func (m *Machine) Damage() error {
	if err := m.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// noteDamage remembers err if it reports damage to the state file. It returns err.
func (m *Machine) noteDamage(err error) error {
	if errors.Is(err, boltfile.ErrDamaged) {
		m.swapDamage(nil, new(err))
	}
	return err
}

// swapDamage replaces the known damage with next if it is still old, and reports a change to Options.Damaged.
func (m *Machine) swapDamage(old, next *error) {
	m.damageMu.Lock()
	defer m.damageMu.Unlock()
	if old != next && m.damage.CompareAndSwap(old, next) && m.opts.Damaged != nil {
		m.opts.Damaged(m.Damage())
	}
}

// VerifyFile flushes the state, and then checks the state file as a startup does. It sets or clears Damage, and returns
// an error that wraps boltfile.ErrDamaged if the file fails the check. It keeps the number of keys checked so far in
// done, and uses at most half of one CPU.
func (m *Machine) VerifyFile(ctx context.Context, done *atomic.Uint64) error {
	_, reports, err := m.flushAndStream(false, func(ctx context.Context, tx *bbolt.Tx, w io.Writer) error {
		return m.checkFile(ctx, boltfile.VersionOf(tx), w)
	})
	if err != nil {
		return err
	}
	_, err = followScan(ctx, reports, done)
	return err
}

// checkFile verifies the structure and all checksums of a version of the open state file, and updates Damage. It writes
// progress reports for followScan to reports.
func (m *Machine) checkFile(ctx context.Context, file boltfile.Version, reports io.Writer) error {
	progress := scanProgress{reports: reports}
	known, l := m.damage.Load(), newLoader()
	l.checkOnly = true
	err := file.Check(func(bucket, key, value []byte) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := progress.add(key, value); err != nil {
			return context.Canceled // The reader of the reports has gone.
		}
		return l.visit(bucket, key, value)
	})
	if err == nil {
		err = l.finish()
	}
	switch {
	case err == nil:
		m.swapDamage(known, nil)
		return nil
	case errors.Is(err, boltfile.ErrDamaged):
	case errors.Is(err, context.Canceled):
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	default: // The file had a supported format when it was opened.
		err = fmt.Errorf("%w: its format is no longer recognized", boltfile.ErrDamaged)
	}
	return m.noteDamage(fmt.Errorf("state file %s: %w", m.path, err))
}

// An export writes a snapshot or a backup of tx to w, while the state file is being checked. The function checked waits
// for the result of that check.
type export func(tx *bbolt.Tx, w io.Writer, checked func() error) error

// runExport runs write and checkFile concurrently, so that the receiver need not wait for the first bytes.
func (m *Machine) runExport(ctx context.Context, tx *bbolt.Tx, w io.Writer, write export) error {
	// Wait for the first read. Raft also opens snapshots for members that turn out to be unreachable.
	if _, err := w.Write(nil); err != nil {
		return err
	}
	var check errgroup.Group
	defer check.Wait()
	suspect, file := m.Damage() != nil, boltfile.VersionOf(tx)
	check.Go(func() error { return m.checkFile(ctx, file, io.Discard) })
	if suspect && check.Wait() != nil {
		return check.Wait()
	}
	return write(tx, w, check.Wait)
}
