package wire_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestOneReplacesDeadSocket checks that when several listeners race to replace a stale Unix socket, exactly one
// succeeds.
func TestOneReplacesDeadSocket(t *testing.T) {
	testutil.Large(t)
	for range 100 {
		path := filepath.Join(t.TempDir(), "s")
		dead, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
		testutil.OK(t, err)
		dead.SetUnlinkOnClose(false)
		dead.Close()
		a := testutil.Address(t, "UNIX:"+path)
		got := make(chan net.Listener, 8)
		var wg sync.WaitGroup
		for range cap(got) {
			wg.Go(func() {
				if l, err := a.Listen(context.Background()); err == nil {
					got <- l
				}
			})
		}
		wg.Wait()
		close(got)
		n := len(got)
		for l := range got {
			l.Close()
		}
		if n != 1 {
			t.Fatalf("got %d listeners, want 1", n)
		}
	}
}

// testCloseLeavesSuccessorsSocket checks that closing a listener does not remove a newer listener's socket file at the
// same path.
func testCloseLeavesSuccessorsSocket(t *testing.T) {
	path := filepath.Join(t.TempDir(), "s")
	a := testutil.Address(t, "UNIX:"+path)
	old, err := a.Listen(context.Background())
	testutil.OK(t, err)
	testutil.OK(t, os.Remove(path))
	successor, err := a.Listen(context.Background())
	testutil.OK(t, err)
	old.Close()
	nc, err := a.Dial(context.Background())
	if err != nil {
		t.Fatalf("after its predecessor was closed: %v", err)
	}
	nc.Close()
	successor.Close()
	successor.Close()
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the socket's file after Close: %v", err)
	}
}
