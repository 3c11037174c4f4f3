package main

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/distcache/distcache/raftstore/offline"
)

// This file decides which of a directory's backups are the oldest. A backup has the date of its node's clock, which may
// have been wrong then, or may be wrong now. The rules are:
//
//  1. The new backup is the newest, whatever its date.
//  2. A backup with a date in the future counts as the oldest. Otherwise it would never be deleted.
//  3. Rule 2 does not apply if the new backup's own date is evidently too early. Backups with much later dates are then
//     rotated only among themselves, so that misdated backups never displace them.
//  4. A lost cluster's backups stay, from its newest back to its newest intact backup; see backup_keep.go.

const (
	// maxClockSkew is how far a date may be ahead of the present before it counts as the future.
	maxClockSkew = time.Minute
	// maxClockLag is how far the date of a new backup may be behind the present before it counts as too early. It
	// allows for a slow backup, and for a clock that is set to the wrong time zone.
	maxClockLag = 24 * time.Hour
)

// earliestPresent is a time before this program was written. A clock that shows an earlier time has not been set.
var earliestPresent = time.Date(2026, time.January, 1, 0, 0, 0, 0, time.UTC)

// A rotation holds the old backups of a directory, and relates them to a new backup.
type rotation struct {
	added backupSummary
	old   []backupFile // old is sorted from the newest to the oldest, by the rules above.
	// isMisdated is set if rule 3 applies. later is the number of backups with a date that is too late for added's.
	// They are at the start of old if isMisdated is set, and at its end otherwise.
	isMisdated bool
	later      int
	// lastResort holds the loss file, if there is one. It is deleted if the old backups cannot make enough room.
	lastResort []backupFile
	// isIntact reports whether a backup passes "backup -verify".
	isIntact func(backupFile) (bool, error)
}

// A backupSummary describes a new backup, which need not be on a disk.
type backupSummary struct {
	info offline.BackupInfo
	size int64
}

// openRotation lists the backups in dir, except the file at addedPath.
func (c *call) openRotation(ctx context.Context, dir, addedPath string, added backupSummary) (*rotation, error) {
	all, err := listBackups(dir)
	if err != nil {
		return nil, err
	}
	// This job has just changed the directory, so its modification time shows the clock of the file server, if any.
	stat, err := os.Stat(dir)
	if err != nil {
		return nil, err
	}
	old := slices.DeleteFunc(all, func(b backupFile) bool { return b.path == addedPath })
	r := newRotation(added, old, time.Now(), stat.ModTime())
	r.lastResort = lossFileOf(dir).list()
	r.isIntact = c.integrityChecker(ctx)
	return r, nil
}

// newRotation orders the backups in old, which are sorted by descending date. clocks holds the present time according
// to other machines than the node.
func newRotation(added backupSummary, old []backupFile, clocks ...time.Time) *rotation {
	now := slices.MaxFunc(append(clocks, added.info.Time, earliestPresent), time.Time.Compare)
	r := &rotation{added: added, old: old, isMisdated: now.Sub(added.info.Time) > maxClockLag}
	latest := now.Add(maxClockSkew)
	if r.isMisdated {
		latest = added.info.Time.Add(maxClockLag)
	}
	for r.later < len(old) && old[r.later].header.Time.After(latest) {
		r.later++
	}
	if !r.isMisdated {
		r.old = slices.Concat(old[r.later:], old[:r.later])
	}
	return r
}

// integrityChecker returns a function for rotation.isIntact that reads each file at most once.
func (c *call) integrityChecker(ctx context.Context) func(backupFile) (bool, error) {
	known := make(map[string]bool)
	return func(b backupFile) (bool, error) {
		if isIntact, isKnown := known[b.path]; isKnown {
			return isIntact, nil
		}
		_, err := c.readBackupFile(ctx, b.path)
		isDamaged := errors.Is(err, offline.ErrBackupDamaged) || errors.Is(err, offline.ErrNoBackup)
		if err != nil && !isDamaged {
			return false, err
		}
		known[b.path] = !isDamaged
		return !isDamaged, nil
	}
}

// protected returns the number of backups at the start of r.old that rule 3 protects from the new backup.
func (r *rotation) protected() int {
	if r.isMisdated {
		return r.later
	}
	return 0
}

// isSurplus reports whether the directory has enough backups without r.old[i].
func (r *rotation) isSurplus(i int) bool {
	if i < r.protected() {
		return i >= maxBackups
	}
	return i-r.protected() >= maxBackups-1
}

// isOfLostCluster reports whether rule 4 keeps r.old[i].
func (r *rotation) isOfLostCluster(i int) (bool, error) {
	b := r.old[i]
	if !b.hasLostData(r.added.info, r.added.size) {
		return false, nil
	}
	for _, newer := range r.old[:i] {
		if !isSameCluster(newer.header, b.header) {
			continue
		}
		if isIntact, err := r.isIntact(newer); isIntact || err != nil {
			return false, err
		}
	}
	return true, nil
}

// rotateBackups deletes the backups that the new backup has made surplus, and returns the other old backups.
func (c *call) rotateBackups(r *rotation) (remaining []backupFile, err error) {
	c.warnOfWrongDates(r)
	var surplus []backupFile
	for i, b := range r.old {
		isKept, err := r.isOfLostCluster(i)
		if err != nil {
			return nil, err
		}
		if isKept {
			c.warnOfKeptBackup(b)
		}
		if isKept || !r.isSurplus(i) {
			remaining = append(remaining, b)
		} else {
			surplus = append(surplus, b)
		}
	}
	for _, b := range surplus {
		if err := deleteFile(b.path); err != nil {
			return nil, err
		}
	}
	return remaining, nil
}

func (c *call) warnOfWrongDates(r *rotation) {
	switch date := formatBackupTime(r.added.info.Time); {
	case r.later == 0:
	case r.isMisdated:
		c.warnf("the new backup is dated %s, so the backups with later dates were kept. Correct the node's clock.",
			date)
	default:
		c.warnf("backups with a date in the future count as the oldest. If it is not %s now, correct the clock.", date)
	}
}
