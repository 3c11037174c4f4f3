package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestHangupReloadsThePassword checks that a password file alone makes SIGHUP reload, instead of stopping, dc_server.
func TestHangupReloadsThePassword(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "password")
		testutil.OK(t, os.WriteFile(file, []byte("old\n"), 0o600))
		p := start(t, "-memory", "-redis", "IP:127.0.0.1:0",
			"-redis-password-file", file)
		testutil.OK(t, os.WriteFile(file, []byte("new\nalso-accept old\n"), 0o600))
		testutil.Signal(t, syscall.SIGHUP)
		testutil.Eventually(t, "the password is reloaded", func() bool {
			return len(p.Ended) > 0 || strings.Contains(p.Log.String(), "reloaded the Redis password")
		})
		c := fronttest.Dial(t, p.Logged["listening for clients of Redis"][0])
		c.Send("AUTH new\r\nAUTH old\r\n")
		c.Want("+OK\r\n+OK\r\n")
	})
}
