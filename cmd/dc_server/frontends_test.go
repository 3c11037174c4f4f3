package main

import (
	"io"
	"testing"

	"github.com/distcache/distcache/internal/test/testutil"
)

// TestOtherProtocolsOnly checks that a node can serve memcached clients without -listen, and that flush_all works only
// with -allow-flush.
func TestOtherProtocolsOnly(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		for _, allowed := range []bool{false, true} {
			args := []string{"-data", t.TempDir(), "-node", "n1", "-memcached", "IP:127.0.0.1:0",
				"-timeout", longTimeout}
			flushed, left := "CLIENT_ERROR flush_all not allowed\r\n", "VALUE k 0 5\r\nvalue\r\nEND\r\n"
			if allowed {
				args = append(args, "-allow-flush")
				flushed, left = "OK\r\n", "END\r\n"
			}
			p := start(t, args...)
			if len(p.clients) > 0 {
				t.Errorf("without -listen it listens on %q", p.clients)
			}
			c := testutil.Dial(t, "tcp", p.Logged["listening for clients of memcached"][0])
			for _, talk := range [][2]string{
				{"set k 0 0 5\r\nvalue\r\n", "STORED\r\n"},
				{"flush_all\r\n", flushed},
				{"get k\r\n", left},
			} {
				_, err := io.WriteString(c, talk[0])
				testutil.OK(t, err)
				got := make([]byte, len(talk[1]))
				if n, err := io.ReadFull(c, got); err != nil || string(got) != talk[1] {
					t.Fatalf("-allow-flush %v, %q: got %q, %v; want %q", allowed, talk[0], got[:n], err, talk[1])
				}
			}
			testutil.OK(t, p.Stop())
		}
	})
}
