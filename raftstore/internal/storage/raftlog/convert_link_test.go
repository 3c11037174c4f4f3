package raftlog

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// TestConvertLinkedLog checks that a conversion leaves none of the log behind a symbolic link, and deletes nothing else
// there. That also holds if the conversion is interrupted before its last step.
func TestConvertLinkedLog(t *testing.T) {
	for _, from := range Kinds {
		for _, isInterrupted := range []bool{false, true} {
			dir, disk := createLog(t, from, 1, few), t.TempDir()
			link, target := filepath.Join(dir, from.File()), filepath.Join(disk, "log")
			testutil.OK(t, os.Rename(link, target))
			testutil.OK(t, os.Symlink(target, link))
			home := target
			if from == Bolt {
				home = disk
			}
			foreign := filepath.Join(home, "notes")
			testutil.OK(t, os.WriteFile(foreign, nil, 0o600))

			c := conversion{Conversion: Conversion{From: from, To: from.other()}, dir: dir, newest: covers(0)}
			steps := c.steps(t.Context())
			for _, step := range steps[:len(steps)-1] {
				testutil.OK(t, step())
			}
			if from == Bolt {
				testutil.CopyFile(t, target, target+boltfile.CopySuffix)
			}
			if !isInterrupted {
				testutil.OK(t, steps[len(steps)-1]())
			}
			checkConvertedLog(t, dir, c.To, 1, few)
			left, err := filepath.Glob(filepath.Join(home, "*"))
			if err != nil || !slices.Equal(left, []string{foreign}) {
				t.Errorf("the link of a %s log led to %v (error %v), want only %s", from, left, err, foreign)
			}
		}
	}
}

// TestConversionEndsAfterTheLinkedLogIsGone checks a crash between the deletion of a link's target and of the link.
func TestConversionEndsAfterTheLinkedLogIsGone(t *testing.T) {
	dir := createLog(t, WAL, 1, few)
	testutil.OK(t, os.Symlink(filepath.Join(t.TempDir(), "gone"), filepath.Join(dir, Bolt.File()+oldSuffix)))
	checkConvertedLog(t, dir, WAL, 1, few)
}
