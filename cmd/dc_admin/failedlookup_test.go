//go:build linux && amd64

package main

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/syscallfault"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/offline"
)

func TestFailedLookupDoesNotLetABackupReplaceAProtectedFile(t *testing.T) {
	dir := t.TempDir()
	putFile(t, filepath.Join(dir, "node.json"), nil)
	for name, content := range map[string]string{"secret": "distcache seal key 1", "state.db": "damaged"} {
		path := filepath.Join(dir, name)
		putFile(t, path, []byte(content))
		syscallfault.FailEachLookup(t, dir, func() {
			if checkReplaceable(path) == nil {
				t.Errorf("%s may be replaced", name)
			}
		})
	}
}

func TestFailedLookupDoesNotLoseTheBackupOfALostCluster(t *testing.T) {
	const id = "0123456789abcdef"
	dir := t.TempDir()
	path := filepath.Join(dir, "nightly")
	// Neither file may be replaced, because the kept backup is the newer one.
	want := map[string][]byte{
		path:                  backupStart(id, time.Now().Add(-time.Hour), 10_000),
		path + keptInfix + id: backupStart(id, time.Now(), 10_000),
	}
	for name, content := range want {
		putFile(t, name, content)
	}
	syscallfault.FailEachLookup(t, dir, func() {
		if f, err := createSecret(path); err == nil {
			_ = commitBackup(f, path, offline.BackupInfo{})
			f.Close()
		}
	})
	for name, content := range want {
		got, err := os.ReadFile(name)
		testutil.OK(t, err)
		if !bytes.Equal(got, content) {
			t.Errorf("%s was replaced", name)
		}
	}
}
