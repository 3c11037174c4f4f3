package daemon

import (
	"context"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

func TestSocketOwnerAndMode(t *testing.T) {
	needRoot(t)
	before := syscall.Umask(0o027)
	defer syscall.Umask(before)
	all, group := fs.FileMode(0o666), fs.FileMode(0o660)
	for _, c := range []struct {
		access   access
		uid, gid uint32
		mode     fs.FileMode
	}{
		{access{-1, -1, nil}, 0, 0, 0o750},
		{access{-1, -1, &all}, 0, 0, 0o666},
		{access{65534, -1, nil}, 65534, 0, 0o750},
		{access{-1, 12345, &group}, 0, 12345, 0o660},
		{access{65534, 12345, &group}, 65534, 12345, 0o660},
	} {
		path := filepath.Join(testutil.ShortDir(t), "s")
		at := testutil.Address(t, "UNIX:"+path)
		l, err := c.access.listen(t.Context(), at)
		testutil.OK(t, err)
		info, err := os.Lstat(path)
		testutil.OK(t, err)
		st := info.Sys().(*syscall.Stat_t)
		if st.Uid != c.uid || st.Gid != c.gid || info.Mode().Perm() != c.mode {
			t.Errorf("%+v gives %d:%d %v", c.access, st.Uid, st.Gid, info.Mode())
		}
		l.Close()
		if now := syscall.Umask(0o027); now != 0o027 {
			t.Errorf("the umask is left at %o", now)
		}
	}
}

func TestSocketStaleOrLive(t *testing.T) {
	testutil.Large(t)
	dir := testutil.ShortDir(t)
	path := filepath.Join(dir, "up.sock")
	l, err := net.Listen("unix", path)
	testutil.OK(t, err)
	out, err := testd(t, dir, "-daemon", "-listen", "UNIX:up.sock", "-sockperms", "600").CombinedOutput()
	if exitCode(err) != 1 || !strings.Contains(string(out), "another process listens there") {
		t.Errorf("over a live socket: exit status %d, output %q", exitCode(err), out)
	}
	l.(*net.UnixListener).SetUnlinkOnClose(false)
	l.Close()
	startDetachedTestd(t, dir, "-sockperms", "600")
	if info, err := os.Lstat(path); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("the socket that replaced a stale one: %v, %v", info, err)
	}
}

func TestSetOwnerAndModeRejectsLinks(t *testing.T) {
	testutil.NeedsLinux(t, "O_PATH")
	needRoot(t)
	dir := testutil.ShortDir(t)
	target, link := filepath.Join(dir, "target"), filepath.Join(dir, "link")
	testutil.OK(t, os.WriteFile(target, nil, 0o600))
	testutil.OK(t, os.Symlink(target, link))
	for _, path := range []string{link, target} {
		if err := (access{uid: 65534, gid: -1}).setOwnerAndMode(path, 0o666); err == nil {
			t.Errorf("setOwnerAndMode(%s) succeeded, want an error", path)
		}
	}
	info, err := os.Stat(target)
	if err != nil || info.Mode().Perm() != 0o600 || info.Sys().(*syscall.Stat_t).Uid != 0 {
		t.Errorf("the link's target: %v, %v", info, err)
	}
}

// TestSocketLeavesOtherFilesUsable creates directories while sockets are being created, which changes the umask.
func TestSocketLeavesOtherFilesUsable(t *testing.T) {
	testutil.SerialBubble(t, func(t *testing.T) {
		dir := testutil.ShortDir(t)
		at := testutil.Address(t, "UNIX:"+filepath.Join(dir, "s"))
		ctx, cancel := context.WithCancel(t.Context())
		var sockets sync.WaitGroup
		defer sockets.Wait()
		sockets.Go(func() {
			defer cancel()
			for _, gid := range slices.Repeat([]int{-1, os.Getegid()}, 200) {
				l, err := access{-1, gid, new(fs.FileMode(0o600))}.listen(ctx, at)
				if err != nil {
					t.Error(err)
					return
				}
				l.Close()
			}
		})
		for other := filepath.Join(dir, "other"); ctx.Err() == nil; {
			testutil.OK(t, os.Mkdir(other, 0o700))
			info, err := os.Stat(other)
			testutil.OK(t, err)
			if info.Mode().Perm() != 0o700 {
				t.Fatalf("a directory got the mode %v", info.Mode())
			}
			testutil.OK(t, os.Remove(other))
		}
	})
}
