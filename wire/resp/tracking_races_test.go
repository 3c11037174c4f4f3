package resp_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/distcache/distcache/internal/test/fronttest"
	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// This file tests client-side caching when a change is concurrent with a command of the caching client.

// A heldReads is a slowFeed that can hold back the result of a read.
type heldReads struct {
	*slowFeed
	hold    atomic.Bool // whether the result of the next read waits for release
	release chan struct{}
}

func (s *heldReads) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	held := s.hold.Swap(false)
	records, err := s.slowFeed.Read(ctx, names, how)
	if held {
		select {
		case <-s.release:
		case <-ctx.Done():
		}
	}
	return records, err
}

func startHeldReads(t *testing.T) (pushServer, *heldReads) {
	reads := &heldReads{slowFeed: newSlowFeed(t), release: make(chan struct{})}
	s, err := resp.New(resp.Config{Store: reads, AllowFlush: true})
	testutil.OK(t, err)
	return pushServer{Server: s, connect: fronttest.Host(t, s)}, reads
}

// TestChangeDuringTrackedRead checks that a value is invalidated after its reply if the event of a change has overtaken
// that reply.
func TestChangeDuringTrackedRead(t *testing.T) {
	for name, change := range map[string]wire.Part{
		"flush":    {Do: wire.DoEmpty},
		"deletion": {Do: wire.DoErase, Key: []byte("h")},
	} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s, reads := startHeldReads(t)
			s.dial("HSET h f old")
			reader := s.dial("HELLO 3", "CLIENT TRACKING ON")
			witness := s.dial("HELLO 3", "CLIENT TRACKING ON", "HGET h f")
			reads.hold.Store(true)
			reader.do("HGET h f")
			synctest.Wait()
			_, err := reads.Commit(t.Context(), []wire.Part{change})
			testutil.OK(t, err)
			witness.next() // The server has handled the event.
			close(reads.release)
			for got := reader.next(); got != "old"; got = reader.next() {
				if got != "invalidate _" {
					t.Fatalf("got %q, want the old value", got)
				}
			}
			reader.do("PING", "invalidate h", "+PONG")
		})
	}
}

// TestNoLoopReportsSharedCommit checks that a NOLOOP client learns of another client's write, even if both writes are
// in one commit and so cause only one event.
func TestNoLoopReportsSharedCommit(t *testing.T) {
	for name, mode := range map[string]string{"default": "", "broadcast": "BCAST"} {
		testutil.RunBubble(t, name, func(t *testing.T) {
			s, reads := startHeldReads(t)
			blocker, other := s.dial("HSET h f 1"), s.dial()
			c := s.dial("HELLO 3", "CLIENT TRACKING ON NOLOOP "+mode, "HLEN h")
			c.do("HSET h alone 1", ":1")
			c.do("HLEN h", ":2")

			// The HDEL changes nothing. It holds the key's lock until both writes are queued.
			commits := reads.commits.Load()
			reads.hold.Store(true)
			blocker.do("HDEL h missing")
			synctest.Wait()
			c.do("HSET h own 1")
			other.do("HSET h other 1")
			synctest.Wait()
			close(reads.release)
			other.do("", ":1")
			c.do("PING", ":1", "invalidate h", "+PONG")
			if n := reads.commits.Load() - commits; n != 1 {
				t.Errorf("the two writes took %d commits, want 1", n)
			}
		})
	}
}
