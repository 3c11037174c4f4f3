package boltfile

import (
	"context"
	"errors"
	"os"
	"time"
)

const (
	// truncateStepBytes is how much TruncateGradually removes per step. Steps are small because truncation delays other
	// fsyncs: they wait for its metadata writes and, on a file system mounted with discard, until the disk has
	// processed the discard.
	truncateStepBytes = 8 << 20
	// truncatePauseFactor sets the pause after each truncation step, as a multiple of the step's Overtime.
	truncatePauseFactor = 4
)

// TruncateGradually shrinks the unused file f to zero length in small steps with pauses, because freeing a large file
// at once stalls other fsyncs on the file system. It returns nil early if ctx is done. If the file is already unlinked,
// closing it frees the remainder.
func TruncateGradually(ctx context.Context, f *os.File) error {
	fi, err := f.Stat()
	if err != nil {
		return err
	}
	return truncateGradually(ctx, fi.Size(), func(size int64) error { return errors.Join(f.Truncate(size), f.Sync()) })
}

// truncateGradually calls shrink with decreasing sizes, pausing between calls, until size reaches zero or ctx is done.
func truncateGradually(ctx context.Context, size int64, shrink func(int64) error) error {
	for size > 0 && ctx.Err() == nil {
		began := time.Now()
		size = max(size-truncateStepBytes, 0)
		if err := shrink(size); err != nil {
			return err
		}
		if size > 0 {
			Pause(ctx, truncatePauseFactor*Overtime(began))
		}
	}
	return nil
}

// harmlessStep is how long a step of a background task may occupy the disk without being followed by a pause.
const harmlessStep = 20 * time.Millisecond

// Overtime returns by how much the disk operation that started at began has exceeded harmlessStep, or 0. A background
// task that pauses in proportion to it runs at full speed on a fast disk, and still yields to other work on a slow one.
func Overtime(began time.Time) time.Duration { return max(0, time.Since(began)-harmlessStep) }

// Pause sleeps for d or until ctx is done. Background tasks call it between disk operations, with d proportional to the
// previous operation's duration. That leaves a fixed share of the disk's time to other work.
func Pause(ctx context.Context, d time.Duration) {
	if d <= 0 {
		return
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
	case <-t.C:
	}
}
