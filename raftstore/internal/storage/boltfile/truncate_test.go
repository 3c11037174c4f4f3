package boltfile

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestTruncateGradually(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	testutil.OK(t, err)
	defer f.Close()
	testutil.OK(t, f.Truncate(5*truncateStepBytes+1))
	testutil.OK(t, TruncateGradually(t.Context(), f))
	if fi, err := f.Stat(); err != nil || fi.Size() != 0 {
		t.Errorf("%v, %v", fi, err)
	}
	testutil.OK(t, f.Close())
	if err := TruncateGradually(t.Context(), f); !errors.Is(err, os.ErrClosed) {
		t.Errorf("closed file: got %v, want ErrClosed", err)
	}
}

// TestTruncateGraduallyPauses checks that truncation proceeds in small steps and leaves the disk idle most of the time,
// however slow the disk is.
func TestTruncateGraduallyPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slow, pieces = time.Second, 6
		size, n := int64((pieces-1)*truncateStepBytes+1), 0
		began := time.Now()
		err := truncateGradually(t.Context(), size, func(to int64) error {
			if size-to > 8<<20 || size <= to {
				t.Errorf("truncated from %d to %d bytes in one step, want a step of at most 8 MiB", size, to)
			}
			size = to
			n++
			time.Sleep(slow)
			return nil
		})
		if err != nil || size != 0 || n != pieces {
			t.Fatalf("%d bytes are left after %d steps: %v", size, n, err)
		}
		if rested := time.Since(began) - pieces*slow; rested < (pieces-1)*3*slow {
			t.Errorf("paused for only %v in total", rested)
		}
	})
}

// TestTruncateGraduallyCanceled checks that truncation stops as soon as its context is canceled, even during a pause.
func TestTruncateGraduallyCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		n := 0
		shrink := func(int64) error {
			n++
			time.Sleep(time.Hour)
			return nil
		}
		began := time.Now()
		time.AfterFunc(90*time.Minute, cancel)
		testutil.OK(t, truncateGradually(ctx, 9*truncateStepBytes, shrink))
		if d := time.Since(began); d != 90*time.Minute || n != 1 {
			t.Errorf("returned after %v and %d steps, want 90m and 1", d, n)
		}
		if err := truncateGradually(ctx, 9*truncateStepBytes, shrink); err != nil || n != 1 {
			t.Errorf("canceled context: got %d steps in total, %v; want 1, nil", n, err)
		}
	})
}

func TestTruncateGraduallyFails(t *testing.T) {
	failure := errors.New("failure")
	n := 0
	err := truncateGradually(t.Context(), 9*truncateStepBytes, func(int64) error {
		n++
		return failure
	})
	if !errors.Is(err, failure) || n != 1 {
		t.Errorf("got %v after %d steps, want the failure after 1", err, n)
	}
}
