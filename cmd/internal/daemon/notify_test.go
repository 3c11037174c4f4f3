package daemon

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
)

// fakeSystemd opens a datagram socket that stands in for systemd's notification socket, and returns it with its path.
func fakeSystemd(t *testing.T) (*net.UnixConn, string) {
	t.Helper()
	path := filepath.Join(testutil.ShortDir(t), "notify")
	c, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path, Net: "unixgram"})
	testutil.OK(t, err)
	t.Cleanup(func() { c.Close() })
	c.SetReadDeadline(time.Now().Add(time.Minute))
	return c, path
}

func readNotification(t *testing.T, c *net.UnixConn) string {
	t.Helper()
	b := make([]byte, 512)
	n, err := c.Read(b)
	testutil.OK(t, err)
	return string(b[:n])
}

func TestSystemdNotifications(t *testing.T) {
	c, path := fakeSystemd(t)
	t.Setenv("NOTIFY_SOCKET", path)
	t.Setenv("WATCHDOG_USEC", "200000")
	cmd := startTestd(t, testutil.ShortDir(t))
	for _, want := range []string{"READY=1", "WATCHDOG=1", "WATCHDOG=1"} {
		if got := readNotification(t, c); got != want {
			t.Fatalf("got notification %q, want %q", got, want)
		}
	}
	cmd.Process.Signal(syscall.SIGTERM)
	got := readNotification(t, c)
	for got == "WATCHDOG=1" {
		got = readNotification(t, c)
	}
	if got != "STOPPING=1" {
		t.Errorf("got notification %q, want STOPPING=1", got)
	}
}

func TestWatchdogSkipsStuckService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var told atomic.Int64
		var fails, hangs atomic.Bool
		release := make(chan struct{})
		alive := func(context.Context) error {
			if hangs.Load() {
				<-release
			}
			if fails.Load() {
				return errors.New("stuck")
			}
			return nil
		}
		w := startWatchdog(slog.New(slog.DiscardHandler), 4*time.Second, alive, func(string) { told.Add(1) })
		in := func(d time.Duration) int64 {
			before := told.Load()
			synctest.Sleep(d)
			return told.Load() - before
		}
		if n := in(10*time.Second + time.Millisecond); n != 10 {
			t.Errorf("healthy service: got %d pings in 10 s, want 10", n)
		}
		fails.Store(true)
		if n := in(10 * time.Second); n != 0 {
			t.Errorf("failing service: got %d pings, want 0", n)
		}
		fails.Store(false)
		hangs.Store(true)
		if n := in(10 * time.Second); n != 0 {
			t.Errorf("hung service: got %d pings, want 0", n)
		}
		hangs.Store(false)
		close(release)
		if n := in(10 * time.Second); n < 9 {
			t.Errorf("recovered service: got %d pings, want at least 9", n)
		}
		w.close()
	})
}
