package raftlog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
)

// filesContaining returns the names of the files under dir that contain the given string.
func filesContaining(t *testing.T, dir string, of string) (files []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return err
		}
		b, err := os.ReadFile(path)
		if bytes.Contains(b, []byte(of)) {
			files = append(files, d.Name())
		}
		return err
	})
	testutil.OK(t, err)
	return files
}

// TestPurgeDeleted checks that no file contains data of deleted entries after PurgeDeleted, that concurrent appends
// succeed, and that the log is intact when reopened.
func TestPurgeDeleted(t *testing.T) {
	for _, kind := range Kinds {
		t.Run(kind.String(), func(t *testing.T) {
			dir := t.TempDir()
			open := func() *Log {
				l, err := Open(Options{Dir: dir, Kind: kind, DiskTimeout: time.Minute})
				testutil.OK(t, err)
				return l
			}
			l := open()
			check := func(err error) {
				t.Helper()
				testutil.OK(t, err)
			}
			check(l.SetUint64([]byte("CurrentTerm"), 7))
			for i := uint64(1); i <= 100; i++ {
				e := &raft.Log{Index: i, Term: 1, Data: fmt.Appendf(nil, "secret %d", i)}
				if i > 60 {
					e = entries(i, i)[0]
				}
				check(l.StoreLog(e))
			}
			check(l.DeleteRange(1, 60))
			if len(filesContaining(t, dir, "secret")) == 0 {
				t.Fatal("ineffective test: no file contains the deleted entries before the purge")
			}
			var wg sync.WaitGroup
			wg.Go(func() {
				for i := uint64(101); i <= 200; i++ {
					check(l.StoreLogs(entries(i, i)))
				}
			})
			rest, err := l.PurgeDeleted()
			check(err)
			wg.Wait()
			if rest > 0 {
				check(l.StoreLogs(entries(201, 201)))
				check(l.DeleteRange(61, rest))
			} else {
				rest = 60
				check(l.StoreLogs(entries(201, 201)))
			}
			checkEntries(t, l, rest+1, 201)
			if files := filesContaining(t, dir, "secret"); len(files) > 0 {
				t.Errorf("files %v still contain deleted entries", files)
			}
			check(l.Close())
			if _, err := l.PurgeDeleted(); !errors.Is(err, ErrClosed) {
				t.Errorf("PurgeDeleted on a closed log = %v, want ErrClosed", err)
			}
			l = open()
			defer l.Close()
			checkEntries(t, l, rest+1, 201)
			if term, err := l.Term(); term != 7 || err != nil {
				t.Errorf("got term %d, %v; want 7", term, err)
			}
		})
	}
}

// TestPurgeOfLinkedLog checks that a purge erases the target of a symbolic link, and keeps the link.
func TestPurgeOfLinkedLog(t *testing.T) {
	dir, elsewhere := t.TempDir(), t.TempDir()
	link := filepath.Join(dir, Bolt.File())
	l, err := Open(Options{Dir: dir, Kind: Bolt})
	testutil.OK(t, err)
	testutil.OK(t, l.StoreLogs(append([]*raft.Log{{Index: 1, Term: 1, Data: []byte("secret")}}, entries(2, 3)...)))
	testutil.OK(t, l.Close())
	target := filepath.Join(elsewhere, "log")
	testutil.OK(t, errors.Join(os.Rename(link, target), os.Symlink(target, link)))
	testutil.OK(t, os.WriteFile(target+boltfile.CopySuffix, []byte("a secret that a crash has left"), 0o600))

	l, err = Open(Options{Dir: dir, Kind: Bolt})
	testutil.OK(t, err)
	defer l.Close()
	if files := filesContaining(t, elsewhere, "secret"); len(files) != 1 {
		t.Errorf("after the start, files %v contain the entry", files)
	}
	testutil.OK(t, l.DeleteRange(1, 1))
	_, err = l.PurgeDeleted()
	testutil.OK(t, err)
	checkEntries(t, l, 2, 3)
	if files := filesContaining(t, elsewhere, "secret"); len(files) > 0 {
		t.Errorf("files %v still contain the deleted entry", files)
	}
	if _, err := os.Readlink(link); err != nil {
		t.Errorf("the link was replaced: %v", err)
	}
	if size, _ := l.Size(); size == 0 {
		t.Error("the log's size does not include the link's target")
	}
}

// TestPurgeIgnoresUnusedEnd checks that the unused end of a bbolt file does not count as entries.
func TestPurgeIgnoresUnusedEnd(t *testing.T) {
	dir := t.TempDir()
	l, err := Open(Options{Dir: dir, Kind: Bolt})
	testutil.OK(t, err)
	defer l.Close()
	testutil.OK(t, l.StoreLogs(entries(1, 3)))
	testutil.OK(t, os.Truncate(filepath.Join(dir, Bolt.File()), 2*maxPurgeBytes))
	_, err = l.PurgeDeleted()
	testutil.OK(t, err)
}
