package memcache_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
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

// refusesNewPrice is a full store, which refuses the value "new".
type refusesNewPrice struct{ store.Keyspace }

func (s refusesNewPrice) Put(ctx context.Context, key []byte, r wire.Record, c wire.Condition) (uint64, error) {
	return s.Commit(ctx, []wire.Part{{Do: wire.DoStore, Key: key, Record: r, If: c}})
}

func (s refusesNewPrice) Commit(ctx context.Context, parts []wire.Part) (uint64, error) {
	if slices.ContainsFunc(parts, func(p wire.Part) bool { return string(p.Value) == "new" }) {
		return 0, store.ErrFull
	}
	return s.Keyspace.Commit(ctx, parts)
}

// TestRefusedSetDeletesTheOldValue checks that no client reads a value that it believes to have replaced. As in
// memcached, the other storage commands keep the old value.
func TestRefusedSetDeletesTheOldValue(t *testing.T) {
	const refusal, miss, hit = "SERVER_ERROR out of memory storing object\r\n", "EN\r\n", "VA 3\r\nold\r\n"
	farFuture := fmt.Sprint(uint32(1<<31 - 1)) // An absolute expiry time needs a transaction.
	for request, want := range map[string]string{
		"set price 0 0 3":                 refusal + miss,
		"set price 0 " + farFuture + " 3": refusal + miss,
		"ms price 3":                      refusal + miss,
		"replace price 0 0 3":             refusal + hit,
		"ms price 3 MR":                   refusal + hit,
	} {
		t.Run(request, func(t *testing.T) {
			testutil.Bubble(t, func(t *testing.T) {
				s := fronttest.NewRemote(t)
				s.Keyspace = refusesNewPrice{s.Keyspace}
				server, err := memcache.New(memcache.Config{Store: s})
				testutil.OK(t, err)
				client := fronttest.Host(t, server)()
				client.Send("set price 0 0 3\r\nold\r\n")
				client.Want("STORED\r\n")
				client.Send(request + "\r\nnew\r\nmg price v\r\n") // The deletion precedes the next command.
				client.Want(want)
			})
		})
	}
}
