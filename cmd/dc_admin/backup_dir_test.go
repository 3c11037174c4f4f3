package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/base/atomicfile"
	"github.com/distcache/distcache/internal/test/testutil"
)

// expectDir checks the names of all files in dir, including hidden files.
func expectDir(t *testing.T, dir string, want ...string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	testutil.OK(t, err)
	var got []string
	for _, entry := range entries {
		got = append(got, entry.Name())
	}
	if want := slices.Sorted(slices.Values(want)); !slices.Equal(got, want) {
		t.Fatalf("got the files %q, want %q", got, want)
	}
}

// putNights writes n daily backups of a cluster to the working directory, and returns their names, the oldest first.
func putNights(t *testing.T, clusterID string, year, n, size int) (names []string) {
	t.Helper()
	for day := range n {
		taken := time.Date(year, 1, 1+day, 3, 17, 0, 0, time.UTC)
		names = append(names, taken.Format(datedLayout))
		putFile(t, names[day], intactBackup(clusterID, taken, size))
	}
	return names
}

// backupToWorkingDir returns the name of the new backup, and the command's warnings.
func backupToWorkingDir(t *testing.T) (name, warnings string) {
	t.Helper()
	code, out, warnings := runWithStatus(t, "backup", "-json", ".")
	var result struct{ File string }
	if err := json.Unmarshal([]byte(out), &result); code != 0 || err != nil {
		t.Fatalf("exit status %d, printed %q and %q", code, out, warnings)
	}
	return result.File, warnings
}

func TestDirKeepsFiveBackups(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		_, id := newCluster(t, 10_000)
		putFile(t, "distcache.backup", backupStart(id, time.Unix(1, 0), 10_000))
		foreign := []string{"before-upgrade.backup", "distcache.backup.kept-unknown",
			"distcache-19990101T000000Z.backup"}
		putFile(t, foreign[0], backupStart(id, time.Unix(1, 0), 1000))
		putFile(t, foreign[1], backupStart("", time.Unix(1, 0), 1000))
		putFile(t, foreign[2], []byte("no backup"))
		want := append([]string{"distcache.backup"}, putNights(t, id, 2001, 3, 10_000)...)
		for range 4 { // Backups within one second get different names.
			name, warnings := backupToWorkingDir(t)
			if warnings != "" {
				t.Error(warnings)
			}
			mustRun(t, "backup", "-verify", name)
			want = append(want, name)
			want = want[len(want)-maxBackups:]
			expectDir(t, ".", slices.Concat(want, foreign)...)
		}
		for _, command := range [][]string{{"restore", "-discard", "."}, {"backup", "-verify", "."}, {"backup", "."}} {
			code, out, notes := runWithStatus(t, command...)
			isBackup := len(command) == 2
			if (code == 0) != isBackup || !strings.Contains(out+notes, "  "+want[1]) {
				t.Errorf("%s: exit status %d, printed %q and %q, want a list of the backups", command, code, out, notes)
			}
		}
	})
}

func TestDirKeepsTheLastBackupOfALostCluster(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		s, _ := newCluster(t, 1000)
		lost := putNights(t, "0123456789abcdef", 2001, 2, 100_000)[1]
		var added []string
		for range maxBackups + 1 {
			name, warnings := backupToWorkingDir(t)
			if strings.Count(warnings, "was kept") != 1 || !strings.Contains(warnings, lost) {
				t.Fatalf("got the warnings %q, want one of %s", warnings, lost)
			}
			added = append(added, name)
		}
		expectDir(t, ".", slices.Concat(added[1:], []string{lost})...)

		putValue(t, s, 100_000) // The data are back.
		name, _ := backupToWorkingDir(t)
		expectDir(t, ".", append(added[2:], name)...)
	})
}

func TestDamagedBackupOfALostClusterIsNotItsLast(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		_, id := newCluster(t, 1000)
		lost := putNights(t, "0123456789abcdef", 2001, 3, 100_000)
		testutil.OK(t, os.Truncate(lost[2], 500))
		nights := putNights(t, id, 2002, maxBackups-1, 1000)
		name, _ := backupToWorkingDir(t)
		expectDir(t, ".", append(nights, lost[1], name)...)
	})
}

func TestFailedBackupDeletesNone(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		nights := putNights(t, "", 2001, maxBackups+1, 1000)
		if code, _, _ := runWithStatus(t, "-connect", "UNIX:missing.sock", "backup", "."); code == 0 {
			t.Error("the backup has succeeded without a node")
		}
		expectDir(t, ".", nights...)
	})
}

func TestFilesOfKilledJobsAreDeleted(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		withSessions(t)
		leave := func(name string, age time.Duration) string {
			f, err := atomicfile.Create(name, 0o600)
			testutil.OK(t, err)
			t.Cleanup(func() { f.Close() })
			testutil.OK(t, os.Chtimes(f.Name(), time.Time{}, time.Now().Add(-age)))
			return filepath.Base(f.Name())
		}
		const dated = "distcache-20010101T031700Z.backup"
		leave(dated, 2*abandonedAfter)
		leave(dated, -2*abandonedAfter) // The clock has stepped back.
		running, foreign := leave(dated, 0), leave("other", 2*abandonedAfter)
		name, _ := backupToWorkingDir(t)
		expectDir(t, ".", name, running, foreign)
	})
}

func TestVerifyNamesTheTimeZone(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		withSessions(t)
		name, _ := backupToWorkingDir(t)
		zone, _ := time.Now().Zone()
		if out := mustRun(t, "backup", "-verify", name); !strings.Contains(out, " "+zone+" on node ") {
			t.Errorf("%q does not name the time zone %s", out, zone)
		}
	})
}
