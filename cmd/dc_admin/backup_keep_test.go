package main

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"hash/crc32"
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

// newCluster serves a new cluster that has one record of the given size, and returns the cluster's ID.
func newCluster(t *testing.T, size int) (*raftstore.Store, string) {
	t.Helper()
	s := withSessions(t)
	putValue(t, s, size)
	testutil.Eventually(t, "the cluster has an ID", func() bool { return s.Status().ClusterID != "" })
	return s, s.Status().ClusterID
}

func putValue(t *testing.T, s *raftstore.Store, size int) {
	t.Helper()
	_, err := s.Put(t.Context(), []byte("login"), wire.Record{Value: make([]byte, size)}, wire.Condition{})
	testutil.OK(t, err)
}

// appendBlock appends a block with the given number and kind to the backup b.
func appendBlock(b []byte, number uint64, kind byte, content []byte) []byte {
	block := append([]byte{kind}, content...)
	b = binary.BigEndian.AppendUint32(b, uint32(len(content)))
	b = binary.BigEndian.AppendUint32(b, backupChecksum(append(binary.BigEndian.AppendUint64(nil, number), block...)))
	return append(b, block...)
}

func backupChecksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func backupHeader(clusterID string, taken time.Time) []byte {
	const blockInfo = 1
	header, _ := json.Marshal(map[string]any{"time": taken.UnixMilli(), "version": "0.16.0", "cluster_id": clusterID})
	return appendBlock([]byte("distcache backup 1\n"), 0, blockInfo, header)
}

// backupStart returns size bytes that begin like a backup with the given cluster ID and time.
func backupStart(clusterID string, taken time.Time, size int) []byte {
	b := backupHeader(clusterID, taken)
	return append(b, make([]byte, size-len(b))...)
}

// intactBackup returns a backup without items, which empty blocks pad to about size bytes.
func intactBackup(clusterID string, taken time.Time, size int) []byte {
	const blockData, blockEnd = 2, 3
	b := backupHeader(clusterID, taken)
	number := uint64(1)
	for ; len(b) < size; number++ {
		b = appendBlock(b, number, blockData, nil)
	}
	return appendBlock(b, number, blockEnd, binary.BigEndian.AppendUint32(make([]byte, 8), backupChecksum(b)))
}

// expectBackup backs up to path. The files in the working directory must then be "nightly" and kept, and the command
// must have warned of each kept file.
func expectBackup(t *testing.T, path string, kept ...string) {
	t.Helper()
	code, _, notes := runWithStatus(t, "backup", path)
	if code != 0 || strings.Count(notes, "warning") != len(kept) {
		t.Fatalf("exit status %d, printed %q, want %d warnings", code, notes, len(kept))
	}
	for _, name := range kept {
		if !strings.Contains(notes, name) {
			t.Errorf("%q does not name %s", notes, name)
		}
	}
	expectFiles(t, append(kept, "nightly")...)
	mustRun(t, "backup", "-verify", path)
}

func expectFiles(t *testing.T, want ...string) {
	t.Helper()
	slices.Sort(want)
	if got, _ := filepath.Glob("*"); !slices.Equal(got, want) {
		t.Fatalf("got the files %q, want %q", got, want)
	}
}

func expectContent(t *testing.T, path string, want []byte) {
	t.Helper()
	if !bytes.Equal(contentOf(t, path), want) {
		t.Errorf("%s has other content", path)
	}
}

func TestBackupsOfLostClustersAreKept(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		t.Chdir(t.TempDir())
		_, first := newCluster(t, 100_000)
		expectBackup(t, "nightly")
		if out := mustRun(t, "backup", "-verify", "-json", "nightly"); !strings.Contains(out, `"cluster_id": "`+first) {
			t.Errorf("the summary lacks the cluster ID: %s", out)
		}
		good := contentOf(t, "nightly")

		_, second := newCluster(t, 10_000)
		expectBackup(t, "nightly", "nightly.kept-"+first)
		expectBackup(t, "nightly", "nightly.kept-"+first)

		withSessions(t) // This cluster has never stored anything.
		expectBackup(t, "nightly", "nightly.kept-"+first, "nightly.kept-"+second)
		expectContent(t, "nightly.kept-"+first, good)
	})
}

func TestWhichBackupsAreKept(t *testing.T) {
	inBackupBubble(t, testWhichBackupsAreKept)
}

func testWhichBackupsAreKept(t *testing.T) {
	_, id := newCluster(t, 1000)
	const other = "0123456789abcdef"
	size, now := len(mustRun(t, "backup", "-")), time.Now()
	for name, test := range map[string]struct {
		old  []byte
		kept []string
	}{
		"same cluster":   {old: backupStart(id, now, 10*size)},
		"twice as large": {old: backupStart(other, now, 2*size)},
		"larger":         {backupStart(other, now, 2*size+10), []string{"nightly.kept-" + other}},
		"no ID":          {backupStart("", now, 10*size), []string{"nightly.kept-unknown"}},
		"path as the ID": {backupStart("/../"+other, now, 10*size), []string{"nightly.kept-unknown"}},
		"no backup":      {old: make([]byte, 10*size)},
	} {
		t.Log(name)
		t.Chdir(t.TempDir())
		putFile(t, "nightly", test.old)
		expectBackup(t, "nightly", test.kept...)
	}
}

func TestClustersWithoutIDsAreToldApartByVersion(t *testing.T) {
	for version, want := range map[string][]string{
		"0.16.0": {"nightly"}, "0.17.0": {"nightly", "nightly.kept-unknown"},
	} {
		t.Chdir(t.TempDir())
		putFile(t, "nightly", backupStart("", time.Now(), 10_000))
		f, err := createSecret("nightly")
		testutil.OK(t, err)
		testutil.OK(t, commitBackup(f, "nightly", offline.BackupInfo{Version: version}))
		testutil.OK(t, f.Close())
		expectFiles(t, want...)
	}
}

func TestBackupIsKeptBesideTheTargetOfALink(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		withSessions(t)
		t.Chdir(t.TempDir())
		link := filepath.Join(t.TempDir(), "link")
		target, err := filepath.Abs("nightly")
		testutil.OK(t, err)
		testutil.OK(t, os.Symlink(target, link))
		putFile(t, "nightly", backupStart("", time.Now(), 10_000))
		expectBackup(t, link, "nightly.kept-unknown")
		expectBackup(t, link, "nightly.kept-unknown")
	})
}

func TestKeptFileIsReplacedOnlyByALaterBackup(t *testing.T) {
	inBackupBubble(t, testKeptFileIsReplacedOnlyByALaterBackup)
}

func testKeptFileIsReplacedOnlyByALaterBackup(t *testing.T) {
	withSessions(t)
	const id, kept = "0123456789abcdef", "nightly.kept-0123456789abcdef"
	now := time.Now()
	old := backupStart(id, now, 10_000)
	for i, existing := range [][]byte{
		backupStart(id, now.Add(time.Hour), 1000), backupStart("", now.Add(-time.Hour), 1000), []byte("notes"),
	} {
		t.Chdir(t.TempDir())
		putFile(t, "nightly", old)
		putFile(t, kept, existing)
		if code, _, notes := runWithStatus(t, "backup", "nightly"); code != 1 || !strings.Contains(notes, kept) {
			t.Errorf("file %d: exit status %d, printed %q", i, code, notes)
		}
		expectFiles(t, "nightly", kept)
		expectContent(t, "nightly", old)
		expectContent(t, kept, existing)
	}

	// A script may back up several clusters through one file.
	t.Chdir(t.TempDir())
	putFile(t, "nightly", old)
	putFile(t, kept, backupStart(id, now.Add(-time.Hour), 1000))
	expectBackup(t, "nightly", kept)
	expectContent(t, kept, old)
}

func TestBackupFailsIfTheOldFileCannotBeKept(t *testing.T) {
	inBackupBubble(t, func(t *testing.T) {
		withSessions(t)
		t.Chdir(t.TempDir())
		name := strings.Repeat("n", 244) // The temporary file's name fits into 255 bytes, but the kept file's does not.
		old := backupStart("", time.Now(), 10_000)
		putFile(t, name, old)
		code, _, notes := runWithStatus(t, "backup", name)
		if code != 1 || !strings.Contains(notes, "was not replaced") {
			t.Errorf("exit status %d, printed %q", code, notes)
		}
		expectFiles(t, name)
		expectContent(t, name, old)
	})
}

func TestOldFileStaysIfTheCommitFails(t *testing.T) {
	t.Chdir(t.TempDir())
	old := backupStart("", time.Now(), 10_000)
	putFile(t, "nightly", old)
	f, err := createSecret("nightly")
	testutil.OK(t, err)
	defer f.Close()
	testutil.OK(t, os.Remove(f.Name()))
	if commitBackup(f, "nightly", offline.BackupInfo{}) == nil {
		t.Error("the commit has succeeded without its file")
	}
	expectContent(t, "nightly", old)
}

// TestSlowJobDoesNotReplaceTheKeptFile lets a job finish between another job's decision to keep a file and its action.
func TestSlowJobDoesNotReplaceTheKeptFile(t *testing.T) {
	const id, kept = "0123456789abcdef", "nightly.kept-0123456789abcdef"
	good := backupStart(id, time.Now(), 10_000)
	for name, keep := range map[string]func(backupFile) error{
		"link": keepBackup,
		"copy": func(old backupFile) error { return copyBackupFile(old, kept) },
	} {
		runBackupBubble(t, name, func(t *testing.T) {
			withSessions(t)
			t.Chdir(t.TempDir())
			putFile(t, "nightly", good)
			old, _, err := inspectBackup("nightly")
			testutil.OK(t, err)
			expectBackup(t, "nightly", kept)
			if err := keep(old); err != errReplaced {
				t.Errorf("got %v, want %v", err, errReplaced)
			}
			expectContent(t, kept, good)
			expectDir(t, ".", "nightly", kept)

			// Both jobs keep the file before either replaces it.
			testutil.OK(t, os.Rename(kept, "nightly"))
			testutil.OK(t, keep(old))
			testutil.OK(t, keep(old))
			expectContent(t, kept, good)
			expectDir(t, ".", "nightly", kept)
		})
	}
}
