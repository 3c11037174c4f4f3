package main

import (
	"context"
	"errors"
	"io"
	"syscall"
	"testing"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/internal/test/testutil"
)

// TestMoreConnectionsThanFiles checks that a node immediately closes the connections that exceed its open file limit.
// Existing connections, writes to disk and the admin socket must keep working.
func TestMoreConnectionsThanFiles(t *testing.T) {
	testutil.Large(t)
	const files = 250
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	cfg := processConfig(t)
	cfg.Program = append([]string{"sh", "-c", `ulimit -n 250 && exec "$@"`, "sh"}, cfg.Program...)
	s, err := daemons.NewServer(cfg, "n1")
	testutil.OK(t, err)
	at, err := procs.FreeAddresses(2)
	testutil.OK(t, err)
	s.Flags("-memcached", "IP:"+at[0], "-redis", "IP:"+at[1], "-timeout", longTimeout)
	startAll(t, daemons.Cluster{s})
	waitLeader(t, ctx, s)
	own := connect(t, s)
	memcached, redis := fronttest.Dial(t, at[0]), fronttest.Dial(t, at[1])
	work := func() {
		t.Helper()
		testutil.OK(t, own.Add(ctx, []byte(time.Now().String()), []byte("data"), time.Hour))
		memcached.Send("set a 0 0 1\r\nA\r\n")
		memcached.Want("STORED\r\n")
		redis.Send("GET a\r\n")
		redis.Want("$1\r\nA\r\n")
		_, err := s.Status(ctx)
		testutil.OK(t, err)
	}
	work()
	var idle []fronttest.Client
	for _, addr := range append(at, s.Listen.String()[len("IP:"):]) {
		for range files {
			idle = append(idle, fronttest.Dial(t, addr))
		}
		last := idle[len(idle)-1]
		if _, err := last.Read(make([]byte, 1)); !errors.Is(err, io.EOF) && !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("the last connection to %s: %v", addr, err)
		}
	}
	work()
	for _, c := range idle {
		c.Close()
	}
	testutil.Until(t, func() error { // wait until the node accepts new connections again
		c := fronttest.Dial(t, at[0])
		defer c.Close()
		if _, err := io.WriteString(c, "get a\r\n"); err != nil {
			return err
		}
		_, err := c.Read(make([]byte, 1))
		return err
	})
	work()
}
