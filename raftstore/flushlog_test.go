package raftstore_test

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testcluster"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/server"
)

// startWithFlushLog starts a cluster of n nodes. The function newFlushes returns the attributes of the log messages
// about flushes since its previous call.
func startWithFlushLog(t *testing.T, n int) (c *testcluster.Cluster, newFlushes func() []string) {
	var log testutil.Buffer
	c = testcluster.Start(t, n, func(cfg *raftstore.Config) { cfg.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
	c.Newest()
	seen := 0
	return c, func() (flushes []string) {
		text := log.String()
		for line := range strings.Lines(text[seen:]) {
			if _, attributes, ok := strings.Cut(line, `msg="database flushed" `); ok {
				flushes = append(flushes, strings.TrimSpace(attributes))
			}
		}
		seen = len(text)
		return flushes
	}
}

func TestFlushesOfAllProtocolsAreLogged(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, newFlushes := startWithFlushLog(t, 3)
		node := c.Followers()[0].Store
		redis, err := resp.New(resp.Config{Store: node, AllowFlush: true})
		testutil.OK(t, err)
		defer redis.Close()
		memcached, err := memcache.New(memcache.Config{Store: node, AllowFlush: true})
		testutil.OK(t, err)
		defer memcached.Close()
		own, err := server.New(server.Config{Store: node, AllowClear: true})
		testutil.OK(t, err)
		defer own.Close()
		connect := func(s interface{ Serve(net.Listener) error }) fronttest.Client {
			l, err := testutil.NetworkOf(t).Listen("127.0.0.1:0")
			testutil.OK(t, err)
			go s.Serve(l) // stopped by the deferred Close
			nc, err := testutil.NetworkOf(t).Dial(t.Context(), l.Addr().String())
			testutil.OK(t, err)
			t.Cleanup(func() { nc.Close() })
			return fronttest.Client{TB: t, Conn: testutil.LimitReads(t, nc)}
		}
		check := func(from net.Conn, flushed string) {
			t.Helper()
			want := []string{flushed + ` by="a client at ` + from.LocalAddr().String() + `"`}
			if got := newFlushes(); !slices.Equal(got, want) {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		r := connect(redis)
		r.Send("SELECT 3\r\nSET k v\r\nFLUSHDB\r\n")
		r.Want("+OK\r\n+OK\r\n+OK\r\n")
		check(r.Conn, "db=3")
		r.Send(fronttest.Command("EVAL", "redis.call('flushdb')", "0"))
		r.Want("$-1\r\n")
		check(r.Conn, "db=3")

		m := connect(memcached)
		m.Send("flush_all\r\n")
		m.Want("OK\r\n")
		check(m.Conn, "db=0")

		nc := connect(own).Conn
		direct, err := client.New("IP:1", client.WithDialer(func(context.Context) (net.Conn, error) { return nc, nil }))
		testutil.OK(t, err)
		defer direct.Close()
		testutil.OK(t, direct.Clear(t.Context()))
		check(nc, "db=0")
		parts := []wire.Part{{Do: wire.DoStore, Key: []byte("k")}, {Do: wire.DoEmpty, DB: 5}}
		_, err = direct.Commit(t.Context(), parts)
		testutil.OK(t, err)
		check(nc, "db=5")

		r.Send("FLUSHALL\r\n")
		r.Want("+OK\r\n")
		check(r.Conn, "databases=0-63")
	})
}

func TestFlushLogIsBoundedPerDatabase(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, newFlushes := startWithFlushLog(t, 1)
		flush := func(db uint8) []string {
			_, err := c.Leader().Commit(t.Context(), []wire.Part{{Do: wire.DoEmpty, DB: db}})
			testutil.OK(t, err)
			return newFlushes()
		}
		for i := range 20 {
			if got := flush(1); (len(got) == 1) != (i < 5) {
				t.Errorf("flush %d has logged %q, but exactly the first five are logged", i+1, got)
			}
		}
		if got := flush(0); len(got) != 1 {
			t.Errorf("the flush of another database has logged %q", got)
		}
		const by = `db=1 by="this program or its administrator"`
		for _, want := range []string{by + " suppressed=15", by} {
			synctest.Sleep(time.Minute)
			if got := flush(1); !slices.Equal(got, []string{want}) {
				t.Errorf("after a minute: got %q, want %q", got, want)
			}
		}
	})
}

func TestFailedFlushIsLoggedOnlyIfInDoubt(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		c, newFlushes := startWithFlushLog(t, 3)
		leader := c.Leader()
		flush := wire.Part{Do: wire.DoEmpty, DB: 1}
		check := wire.Part{Do: wire.DoCheck, Key: []byte("absent"), If: wire.Condition{If: wire.IfPresent}}
		_, err := leader.Commit(t.Context(), []wire.Part{flush, check})
		if got := newFlushes(); err == nil || len(got) > 0 {
			t.Errorf("a flush with a false condition returns %v, and has logged %q", err, got)
		}
		leader.Isolate()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err = leader.Commit(ctx, []wire.Part{flush})
		if got := newFlushes(); len(got) != 1 || !strings.HasSuffix(got[0], "in_doubt=true") {
			t.Errorf("a flush without a quorum returns %v, and has logged %q", err, got)
		}
	})
}
