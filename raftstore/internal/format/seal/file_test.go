package seal

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestFileSaysWhichRings checks that Advance picks up key rings that were added to or dropped from the key file,
// without an explicit Reload.
func TestFileSaysWhichRings(t *testing.T) {
	path := keyFile(t)
	k := keys(t, path)
	if _, err := Add(path, time.Hour, time.UnixMilli(int64(start))); err != nil {
		t.Fatal(err)
	}
	testutil.OK(t, k.Advance(start+hour))
	if rings, err := Show(path); err != nil || len(rings) != 2 || len(k.Rings()) != 2 {
		t.Errorf("after one was added: %+v in the file, %+v in memory, %v", rings, k.Rings(), err)
	}
	testutil.OK(t, Drop(path, k.Rings()[0].ID))
	testutil.OK(t, k.Advance(start+2*hour))
	if rings, err := Show(path); err != nil || len(rings) != 1 || len(k.Rings()) != 1 {
		t.Errorf("after one was dropped: %+v in the file, %+v in memory, %v", rings, k.Rings(), err)
	}
}

// TestOlderCopyIsAdvanced checks that a destroyed key never returns to the key file. Neither a process that still holds
// the old key nor an older copy of the file may bring it back.
func TestOlderCopyIsAdvanced(t *testing.T) {
	path := keyFile(t)
	before, _ := os.ReadFile(path)
	k, behind := keys(t, path), keys(t, path)
	b := sealed(t, k, start+hour/2)
	testutil.OK(t, k.Advance(start+hour))
	testutil.OK(t, behind.Reload())
	if err := checkOpens(keys(t, copyOf(t, path)), b); !errors.Is(err, ErrForgotten) {
		t.Errorf("after another process has written the file: %v", err)
	}
	testutil.OK(t, os.WriteFile(path, before, 0o600))
	testutil.OK(t, k.Reload())
	if err := checkOpens(keys(t, copyOf(t, path)), b); !errors.Is(err, ErrForgotten) {
		t.Errorf("after an older copy was read: %v", err)
	}
}

// TestLink checks that rewriting a key file through a symlink replaces the target and keeps the symlink.
func TestLink(t *testing.T) {
	path, link := keyFile(t), filepath.Join(t.TempDir(), "link")
	testutil.OK(t, os.Symlink(path, link))
	k := keys(t, link)
	testutil.OK(t, k.Advance(start+hour))
	if _, err := Add(link, time.Hour, time.UnixMilli(int64(start))); err != nil {
		t.Fatal(err)
	}
	testutil.OK(t, Drop(link, k.Rings()[0].ID))
	if fi, err := os.Lstat(link); err != nil || fi.Mode()&os.ModeSymlink == 0 {
		t.Errorf("the link is %v, %v", fi.Mode(), err)
	}
	if rings, err := Show(path); err != nil || len(rings) != 1 {
		t.Errorf("the file has %+v, %v", rings, err)
	}
}

// TestCrashBetweenSteps checks that the keys survive a crash at each step of replacing the key file, and that Open
// wipes the leftover temporary file.
func TestCrashBetweenSteps(t *testing.T) {
	path := keyFile(t)
	k := keys(t, path)
	b := sealed(t, k, start+2*hour)
	good, _ := os.ReadFile(path)
	zeros := make([]byte, len(good))
	for name, files := range map[string][2][]byte{
		"the new one is not whole":   {good, good[:20]},
		"the new one is whole":       {good, good},
		"the old one is overwritten": {zeros, good},
		"half of it":                 {append(bytes.Clone(zeros[:30]), good[30:]...), good},
	} {
		for i, content := range files {
			testutil.OK(t, os.WriteFile([]string{path, path + newSuffix}[i], content, 0o600))
		}
		left, err := os.Open(path + newSuffix)
		testutil.OK(t, err)
		again, err := Open(path)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if err := checkOpens(again, b); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		again.Close()
		rest := make([]byte, len(good))
		left.ReadAt(rest, 0)
		left.Close()
		if len(bytes.Trim(rest, "\x00")) > 0 {
			t.Errorf("%s: the keys in the file that was left are not overwritten", name)
		}
		if _, err := os.Stat(path + newSuffix); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: that file is still there: %v", name, err)
		}
	}
}

// TestOwnerIsKept checks that a key file keeps its owner when root modifies it.
func TestOwnerIsKept(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can give files away")
	}
	path := keyFile(t)
	testutil.OK(t, os.Chown(path, 12345, 12345))
	if _, err := Add(path, time.Hour, time.UnixMilli(int64(start))); err != nil {
		t.Fatal(err)
	}
	if uid := ownerOf(t, path); uid != 12345 {
		t.Errorf("the file belongs to %d", uid)
	}
}

// BenchmarkOpenMinutes measures decrypting sessions whose expiry times are spread over a week, with a different key for
// each minute. It shows that the keys are not derived from scratch for each call.
func BenchmarkOpenMinutes(b *testing.B) {
	path := filepath.Join(b.TempDir(), "key")
	if _, err := Create(path, time.Minute, time.UnixMilli(int64(start))); err != nil {
		b.Fatal(err)
	}
	k := keys(b, path)
	data, id := make([]byte, 1024), make([]byte, 32)
	var blobs [][]byte
	for i := range uint64(7 * 24 * 60) {
		blob, err := k.Seal(nil, 0, id, data, start+i*60_000)
		testutil.OK(b, err)
		blobs = append(blobs, blob)
	}
	i := 0
	for b.Loop() {
		if _, err := k.Open(nil, 0, id, blobs[i*7919%len(blobs)]); err != nil {
			b.Fatal(err)
		}
		i++
	}
}
