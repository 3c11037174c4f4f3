package memcache_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/testkit/fronttest"
	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// refusesVisitor is a full store, which refuses every write of the key "visitor".
type refusesVisitor struct{ store.Keyspace }

func (s refusesVisitor) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	return s.Commit(ctx, []wire.Part{{Do: wire.DoStore, Key: key, Record: r, If: c}})
}

func (s refusesVisitor) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if slices.ContainsFunc(parts, func(p wire.Part) bool { return string(p.Key) == "visitor" }) {
		return 0, store.ErrFull
	}
	return s.Keyspace.Commit(ctx, parts)
}

// TestPagesShareCommitsBesideARefusal checks that a full store does not split the commands that add no data.
func TestPagesShareCommitsBesideARefusal(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		s := fronttest.NewRemote(t)
		s.Keyspace = refusesVisitor{s.Keyspace}
		server, err := memcache.New(memcache.Config{Store: s})
		testutil.OK(t, err)
		client := fronttest.Host(t, server)()
		client.Send("set session 0 0 1\r\nv\r\n")
		client.Want("STORED\r\n")
		s.Requests.Store(0)
		pages := strings.Repeat("mg session v\r\nmg session T60\r\ntouch session 60\r\ndelete lock\r\n", 20)
		replies := strings.Repeat("VA 1\r\nv\r\nHD\r\nTOUCHED\r\nNOT_FOUND\r\n", 20)
		client.Send(pages + "set visitor 0 0 1\r\nv\r\n" + pages)
		client.Want(replies + "SERVER_ERROR out of memory storing object\r\n" + replies)
		if n := s.Requests.Load(); n > 15 {
			t.Errorf("got %d store requests, want at most 15", n)
		}
	})
}
