package main

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/raftstore/offline"
	"github.com/distcache/distcache/wire"
)

const oneDay = 24 * time.Hour

// A nightlySite is a standalone node with a backup job. The node runs only while the test uses it, so that days pass
// without its timers.
type nightlySite struct {
	t     *testing.T
	dir   string
	store *raftstore.Store
}

func newNightlySite(t *testing.T) *nightlySite {
	s := &nightlySite{t: t, dir: testutil.ShortDir(t)}
	s.start()
	t.Cleanup(func() { s.store.Close() })
	return s
}

func (s *nightlySite) start() {
	var err error
	s.store, err = raftstore.Open(raftstore.Config{Dir: s.dir, Name: "n1"})
	testutil.OK(s.t, err)
	testutil.Eventually(s.t, "the cluster has an ID", func() bool { return s.store.Status().ClusterID != "" })
	serve(s.t, storeNode{s.store})
}

func (s *nightlySite) wait(d time.Duration) {
	testutil.OK(s.t, s.store.Close())
	time.Sleep(d)
	s.start()
}

// change stores or erases the keys prefix0 to prefix(n-1) of database db.
func (s *nightlySite) change(do wire.Do, db uint8, prefix string, n int, r wire.Record) {
	s.t.Helper()
	var parts []wire.Part
	for i := range n {
		parts = append(parts, wire.Part{Do: do, DB: db, Key: fmt.Append(nil, prefix, i), Record: r})
	}
	_, err := s.store.Commit(s.t.Context(), parts)
	testutil.OK(s.t, err)
}

// logIn stores 100 logins of 1000 bytes in database db.
func (s *nightlySite) logIn(db uint8) {
	s.t.Helper()
	s.change(wire.DoStore, db, "login", 100, wire.Record{Value: make([]byte, 1000), Timeout: 100 * oneDay})
}

func (s *nightlySite) flush(db uint8) {
	mustRun(s.t, "flush", "records", "-db", fmt.Sprint(db), "-yes")
}

// backUp backs up to path. The command must succeed, and print one warning for each text in warnings.
func (s *nightlySite) backUp(path string, warnings ...string) {
	s.t.Helper()
	time.Sleep(time.Second) // Each backup gets a date of its own.
	code, _, notes := runWithStatus(s.t, "backup", path)
	isMissing := func(text string) bool { return !strings.Contains(notes, text) }
	if code != 0 || strings.Count(notes, "warning:") != len(warnings) || slices.ContainsFunc(warnings, isMissing) {
		s.t.Fatalf("exit status %d, printed %q, want the warnings %q", code, notes, warnings)
	}
}

// expectRecords checks the number of records in the backup at path.
func expectRecords(t *testing.T, path string, want int) {
	t.Helper()
	if out := mustRun(t, "backup", "-verify", path); !strings.Contains(out, fmt.Sprintf(" %d records", want)) {
		t.Errorf("%s: %s, want %d records", path, out, want)
	}
}

// forBothJobs runs test for a job that writes to a file, and for one that writes to a directory. Both use the working
// directory. kept is the job's loss file.
func forBothJobs(t *testing.T, test func(t *testing.T, path, kept string)) {
	for name, job := range map[string]struct{ path, kept string }{
		"file": {"nightly", "nightly.before-loss"}, "directory": {".", "before-loss.backup"},
	} {
		runBackupBubble(t, name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			test(t, job.path, job.kept)
		})
	}
}

const keptWarning = "is the last backup from before a loss"

func TestBackupFromBeforeALossIsKeptForAWeek(t *testing.T) {
	forBothJobs(t, func(t *testing.T, path, kept string) {
		s := newNightlySite(t)
		for db := range uint8(3) {
			s.logIn(db)
		}
		s.backUp(path)
		s.wait(10 * oneDay) // The week begins when the loss is found.
		s.flush(0)
		s.backUp(path, "database 0 has lost", keptWarning)
		s.flush(1)
		s.backUp(path, "database 1 has lost", "cannot be kept", keptWarning)
		s.wait(6 * oneDay)
		for range maxBackups {
			s.backUp(path, keptWarning)
		}
		expectRecords(t, kept, 300)

		s.wait(2 * oneDay)
		s.flush(2)
		s.backUp(path, "database 2 has lost", keptWarning)
		expectRecords(t, kept, 100)

		s.wait(8 * oneDay)
		for range maxBackups {
			s.backUp(path)
		}
		if files, _ := dirUsage(t, "."); files != 1 && path != "." || files > maxBackups {
			t.Errorf("%d files are left", files)
		}
	})
}

func TestLossFileReturnsToTheRotation(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		s := newNightlySite(t)
		s.logIn(1)
		good, _ := backupToWorkingDir(t)
		s.wait(8 * oneDay)
		s.flush(1)
		s.backUp(".", "database 1 has lost", keptWarning)
		if _, _, notes := runWithStatus(t, "restore", "."); !strings.Contains(notes, "  "+lossName) {
			t.Errorf("the list of backups lacks the loss file: %s", notes)
		}
		s.wait(8 * oneDay)
		s.backUp(".")
		expectRecords(t, good, 100)
	})
}

func TestLossFileReplacesNoOtherFile(t *testing.T) {
	forBothJobs(t, func(t *testing.T, path, kept string) {
		s := newNightlySite(t)
		putFile(t, kept, []byte("notes"))
		s.logIn(1)
		s.backUp(path)
		s.flush(1)
		s.backUp(path, "database 1 has lost", "cannot be kept")
		expectContent(t, kept, []byte("notes"))
	})
}

func TestLossIsFoundBehindADamagedBackup(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		s := newNightlySite(t)
		s.logIn(1)
		s.backUp(".")
		damaged, _ := backupToWorkingDir(t)
		testutil.OK(t, os.Truncate(damaged, 500))
		s.flush(1)
		s.backUp(".", "database 1 has lost", keptWarning)
		expectRecords(t, lossName, 100)
	})
}

func TestLostClusterHasNoLossFile(t *testing.T) {
	forBothJobs(t, func(t *testing.T, path, _ string) {
		lost := newNightlySite(t)
		lost.logIn(1)
		lost.backUp(path)
		newNightlySite(t).backUp(path, "another cluster's backup")
	})
}

func TestLossFileGivesWayOnAFullDisk(t *testing.T) {
	forBothJobs(t, func(t *testing.T, path, kept string) {
		const backupBytes = 512 << 10
		t.Chdir(testutil.SmallDisk(t, 5*backupBytes/2))
		s := newNightlySite(t)
		logIn := func(prefix string) {
			s.change(wire.DoStore, 1, prefix, 100, wire.Record{Value: make([]byte, backupBytes/100), Timeout: oneDay})
		}
		logIn("a")
		s.backUp(path)
		s.flush(1)
		s.backUp(path, "database 1 has lost", keptWarning)
		logIn("a")
		s.backUp(path, keptWarning)

		logIn("b") // Now a backup does not fit even without the loss file.
		if code, _, notes := runWithStatus(t, "backup", path); code != 1 {
			t.Errorf("exit status %d, printed %q", code, notes)
		}
		expectRecords(t, kept, 100)

		s.change(wire.DoErase, 1, "b", 100, wire.Record{})
		if code, _, notes := runWithStatus(t, "backup", path); code != 0 || !strings.Contains(notes, "deleted "+kept) {
			t.Errorf("exit status %d, printed %q", code, notes)
		}
	})
}

func TestLostDatabases(t *testing.T) {
	type db = offline.BackupDatabase
	for name, c := range map[string]struct {
		before, after db
		isLost        bool
	}{
		"gone":             {db{DB: 1, Expiring: minLostKeys}, db{DB: 2, Expiring: 1000}, true},
		"less than half":   {db{Expiring: 101}, db{Keys: 1000, Expiring: 50}, true},
		"half":             {db{Expiring: 100}, db{Expiring: 50}, false},
		"few keys":         {db{Expiring: minLostKeys - 1}, db{}, false},
		"no TTL":           {db{Keys: 1000}, db{}, false},
		"was a cache":      {db{Expiring: 100, AllowFlush: true}, db{}, false},
		"has become cache": {db{Expiring: 100}, db{AllowFlush: true}, false},
	} {
		old, next := offline.BackupInfo{Databases: []db{c.before}}, offline.BackupInfo{Databases: []db{c.after}}
		if lost := lostDatabases(old, next); (len(lost) > 0) != c.isLost {
			t.Errorf("%s: got the lost databases %v", name, lost)
		}
	}
}

// dirUsage returns the number and the total size of the files under dir, including hidden files.
func dirUsage(t *testing.T, dir string) (files int, bytes int64) {
	t.Helper()
	testutil.OK(t, filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			files, bytes = files+1, bytes+info.Size()
		}
		return err
	}))
	return files, bytes
}

// TestMonthOfBackupsIsQuiet backs up a site that is busy on weekdays and nearly idle on weekends. Its logins expire or
// end, its cache is cleared every third day, and its queue is empty at night, except for a backlog once a week.
func TestMonthOfBackupsIsQuiet(t *testing.T) {
	testutil.Large(t)
	inBackupBubble(t, func(t *testing.T) {
		const logins, cache, queue, week = 1, 2, 3, 7
		t.Chdir(t.TempDir())
		testutil.OK(t, os.Mkdir("backups", 0o700))
		s := newNightlySite(t)
		mustRun(t, "limit", fmt.Sprint(cache), "-allow-flush")
		value := make([]byte, 100)
		var sizes []int64
		for day := range 31 {
			visitors := []int{200, 200, 200, 200, 200, 5, 5}[day%week]
			today, yesterday := fmt.Sprintf("%02d:", day), fmt.Sprintf("%02d:", day-1)
			s.change(wire.DoStore, logins, today+"long", visitors, wire.Record{Value: value, Timeout: 60 * time.Hour})
			s.change(wire.DoStore, logins, today+"short", visitors, wire.Record{Value: value, Timeout: time.Hour})
			s.change(wire.DoErase, logins, yesterday+"long", 40, wire.Record{})
			s.change(wire.DoStore, cache, "page", 200, wire.Record{Value: value, Timeout: 30 * oneDay})
			if day%week%3 == 1 {
				s.flush(cache)
			}
			s.change(wire.DoStore, queue, "job", 200, wire.Record{Value: value})
			if day%week != 2 {
				s.change(wire.DoErase, queue, "job", 200, wire.Record{})
			}
			s.backUp("nightly")
			s.backUp("backups")

			files, size := dirUsage(t, ".")
			sizes = append(sizes, size)
			const headerSlack = 100 // The headers hold a growing log index.
			if files != 1+min(day+1, maxBackups) || day >= 2*week && size > sizes[day-week]+headerSlack {
				t.Fatalf("day %d has %d files; the daily sizes are %d", day, files, sizes)
			}
			s.wait(oneDay)
		}
	})
}
