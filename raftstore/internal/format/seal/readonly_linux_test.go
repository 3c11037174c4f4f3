package seal

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// podUser is the user and group that the container image runs as.
const podUser = 65532

// asPodUser calls f with the effective user and group podUser. That affects the whole process, so the calling test must
// not be parallel.
func asPodUser(t *testing.T, f func()) {
	t.Helper()
	testutil.OK(t, errors.Join(syscall.Setegid(podUser), syscall.Seteuid(podUser)))
	defer func() { testutil.OK(t, errors.Join(syscall.Seteuid(0), syscall.Setegid(0))) }()
	f()
}

// mountSecret publishes a copy of the key file at from as dir/seal.key, as Kubernetes publishes a version of a Secret:
// behind a symbolic link to a new directory. It deletes the previous version.
func mountSecret(t *testing.T, dir, from string, mode os.FileMode) (path string) {
	t.Helper()
	version, err := os.MkdirTemp(dir, "..version")
	testutil.OK(t, err)
	file, link := filepath.Join(version, "seal.key"), filepath.Join(dir, "..data")
	testutil.CopyFile(t, from, file)
	testutil.OK(t, errors.Join(os.Chmod(dir, 0o755), os.Chmod(version, 0o755), os.Chown(file, 0, podUser),
		os.Chmod(file, mode)))
	path = filepath.Join(dir, "seal.key")
	if previous, err := os.Readlink(link); err == nil {
		testutil.OK(t, errors.Join(os.RemoveAll(previous), os.Remove(link)))
	} else {
		testutil.OK(t, os.Symlink("..data/seal.key", path))
	}
	testutil.OK(t, os.Symlink(version, link))
	return path
}

func TestKeyFileInASecret(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("changing the user requires root")
	}
	dir, original, now := testutil.ShortDir(t), filepath.Join(t.TempDir(), "seal.key"), time.Unix(1_800_000_000, 0)
	first, err := Create(original, time.Hour, now)
	testutil.OK(t, err)
	path := mountSecret(t, dir, original, 0o440)
	later := now.Add(3 * time.Hour)
	var keys *Keys
	asPodUser(t, func() {
		keys, err = Open(path)
		testutil.OK(t, err)
		t.Cleanup(keys.Close)
		testutil.OK(t, keys.Advance(uint64(later.UnixMilli())))
	})
	if !keys.ReadOnly() {
		t.Error("the key file does not count as read-only")
	}

	_, err = Add(original, time.Hour, now)
	testutil.OK(t, err)
	mountSecret(t, dir, original, 0o440)
	asPodUser(t, func() { testutil.OK(t, keys.Reload()) })
	rings := keys.Rings()
	if len(rings) != 2 || rings[0].ID != first.ID {
		t.Fatalf("after the Secret got a second ring, the rings are %v", rings)
	}
	for _, r := range rings {
		if !r.Until.After(later) {
			t.Errorf("ring %s still has the key of the epoch that ended at %v", r.ID, r.Until)
		}
	}

	for _, mode := range []os.FileMode{0o444, 0o644, 0o460, 0o660} {
		mountSecret(t, dir, original, mode)
		asPodUser(t, func() { _, err = Open(path) })
		if err == nil || !strings.Contains(err.Error(), "0440") {
			t.Errorf("mode %04o: got %v, want an error that names the right mode", mode, err)
		}
	}
	mountSecret(t, dir, original, 0o440)
	if _, err := Open(path); err == nil {
		t.Error("root accepted a key file that a group can read")
	}
}
