package state

import (
	"context"
	"errors"
	"fmt"
	"io"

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

// checkFile verifies the structure and all checksums of a version of the open state file, and updates Damage.
func (m *Machine) checkFile(ctx context.Context, file boltfile.Version) error {
	known, l := m.damage.Load(), newLoader()
	l.checkOnly = true
	err := file.Check(func(bucket, key, value []byte) error {
		if err := ctx.Err(); err != nil {
			return err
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
	check.Go(func() error { return m.checkFile(ctx, file) })
	if suspect && check.Wait() != nil {
		return check.Wait()
	}
	return write(tx, w, check.Wait)
}
