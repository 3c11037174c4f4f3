package main

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

func TestBackupsFromTheFutureAreDeletedFirst(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		_, id := newCluster(t, 1000)
		want := slices.Concat(putNights(t, id, 2200, maxBackups-1, 1000), putNights(t, id, 2001, 1, 1000))
		for night := range maxBackups {
			name, warnings := backupToWorkingDir(t)
			if strings.Contains(warnings, "in the future") != (night < maxBackups-1) {
				t.Errorf("night %d has the warnings %q", night, warnings)
			}
			want = append(want[1:], name)
			expectDir(t, ".", want...)
		}
	})
}

// rotateAt adds a backup with the given date to the working directory, while the other clocks show now. It returns the
// backup's name and the warnings.
func rotateAt(t *testing.T, date, now time.Time) (name, warnings string) {
	t.Helper()
	old, err := listBackups(".")
	testutil.OK(t, err)
	name = date.Format(datedLayout)
	putFile(t, name, intactBackup("", date, 1000))
	var notes strings.Builder
	r := newRotation(backupSummary{offline.BackupInfo{Time: date}, 1000}, old, now)
	_, err = (&call{stderr: &notes}).rotateBackups(r)
	testutil.OK(t, err)
	return name, notes.String()
}

func TestClockThatIsBehindCostsNoGoodBackup(t *testing.T) {
	today := time.Date(2030, 2, 1, 3, 17, 0, 0, time.UTC)
	boot, lastYear := time.Unix(60, 0).UTC(), today.AddDate(-1, 0, 0)
	for name, clocks := range map[string]struct{ node, job time.Time }{
		"all clocks are unset": {boot, boot},
		"only the node's":      {lastYear, today},
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			good := putNights(t, "", 2030, maxBackups, 1000)
			var misdated []string
			for night := range maxBackups + 2 {
				name, warnings := rotateAt(t, clocks.node.AddDate(0, 0, night), clocks.job.AddDate(0, 0, night))
				if !strings.Contains(warnings, "Correct the node's clock") {
					t.Errorf("got the warnings %q", warnings)
				}
				misdated = append(misdated, name)
			}
			expectDir(t, ".", slices.Concat(good, misdated[2:])...)

			name, _ := rotateAt(t, today, today)
			expectDir(t, ".", append(good[1:], name)...)
		})
	}
}

func TestBackupOfAFasterJobIsNotFromTheFuture(t *testing.T) {
	t.Chdir(t.TempDir())
	nights := putNights(t, "", 2030, maxBackups, 1000)
	newest, err := time.Parse(datedLayout, nights[maxBackups-1])
	testutil.OK(t, err)
	name, _ := rotateAt(t, newest.Add(-time.Hour), newest.Add(-time.Second))
	expectDir(t, ".", append(nights[1:], name)...)
}
