package memcache_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/protocol/virtualkey"
	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// A proxiedStore reports its size as a proxy does, and can hang.
type proxiedStore struct {
	*fronttest.Remote
	hangs atomic.Bool
}

func (s *proxiedStore) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	if s.hangs.Load() {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if names[0].Key == virtualkey.Usage {
		return []wire.Record{{Version: 1, Value: virtualkey.Totals{Bytes: 2, MaxBytes: 900, Evicted: 7}.Encode()}}, nil
	}
	return s.Remote.Read(ctx, names, how)
}

func TestStatsAtAProxy(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := &proxiedStore{Remote: fronttest.NewRemote(t)}
		srv, err := memcache.New(memcache.Config{Store: s})
		testutil.OK(t, err)
		c := fronttest.Host(t, srv)()
		c.Send("set k 0 0 1\r\nv\r\n")
		c.Want("STORED\r\n")
		for _, hangs := range []bool{false, true, true} {
			s.hangs.Store(hangs)
			synctest.Sleep(time.Minute) // The previous query times out.
			c.SetDeadline(time.Now().Add(300 * time.Millisecond))
			const pipelined = 3
			c.Send(strings.Repeat("stats\r\n", pipelined))
			for range pipelined {
				var all strings.Builder
				for line := c.Line(); strings.HasPrefix(line, "STAT"); line = c.Line() {
					all.WriteString(line + "\r\n")
				}
				wantStats(t, all.String(), "curr_items 1", "bytes 2", "limit_maxbytes 900", "evictions 7",
					"accepting_conns 1")
			}
		}
	})
}
