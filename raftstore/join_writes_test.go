package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// discardHook is a slog.Handler that calls f on one log message: the one that a node writes just before it discards its
// data to join a cluster.
type discardHook struct {
	slog.Handler
	f func()
}

func (h *discardHook) Enabled(context.Context, slog.Level) bool { return true }

func (h *discardHook) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, "giving up this node's own state") {
		h.f()
	}
	return nil
}

// openJoinPair opens two standalone nodes, and applies change to the settings of both. The second node calls f when it
// is about to discard its state to join a cluster.
func openJoinPair(t *testing.T, f func(), change ...func(*Config)) (first, second *Store) {
	t.Helper()
	log := slog.New(&discardHook{slog.DiscardHandler, f})
	asSecond := func(cfg *Config) { cfg.Name, cfg.Logger = "n2", log }
	return openStandalone(t, change...), openStandalone(t, append(change, asSecond)...)
}

// TestLateWriteIsNotLostByJoin checks that a write that races with Join is either preserved or not acknowledged. The
// test delays an accepted write until just before the node discards its state.
func TestLateWriteIsNotLostByJoin(t *testing.T) { testutil.Bubble(t, testLateWriteIsNotLostByJoin) }

func testLateWriteIsNotLostByJoin(t *testing.T) {
	var second *Store
	var late func()
	first, second := openJoinPair(t, func() { late() })
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	// The first write makes the node open its client session.
	if err := second.Remove(ctx, []byte("none")); err != wire.NotOK {
		t.Fatal(err)
	}
	n, session := second.node.Load(), second.clientSessions.current.Load()
	added := errors.New("the write was never sent")
	late = func() {
		op := entry.Op{Kind: entry.Add, Timeout: 60_000, ID: []byte("id"), Data: []byte("data")}
		op.Identity = identityIn(session, session.Begin())
		results, err := second.sendToLeader(ctx, n, []entry.Op{op})
		if added = err; err == nil {
			added = results[0].Status.Err()
		}
	}
	testutil.Until(t, func() error { return second.Join(ctx, []string{first.cfg.Peer}, false) })
	if added == nil {
		testutil.OK(t, second.Have(ctx, []byte("id")))
	} else if !errors.Is(added, errRetry) {
		t.Errorf("late write: got %v, want nil or errRetry", added)
	}
}

// TestFlushDoesNotFollowAJoin checks that a flush that starts while the node joins another cluster fails, and deletes
// nothing in the new cluster. The nodes hold their level, so that FlushRecords must first ask the leader for the number
// of databases.
func TestFlushDoesNotFollowAJoin(t *testing.T) {
	t.Parallel()
	flushes := map[string]func(*Store, context.Context) error{
		"sessions": func(s *Store, ctx context.Context) error { _, err := s.FlushSessions(ctx); return err },
		"records":  func(s *Store, ctx context.Context) error { _, err := s.FlushRecords(ctx); return err },
		"clear":    (*Store).Clear,
		"database": func(s *Store, ctx context.Context) error {
			_, err := s.Commit(ctx, []wire.Part{{Do: wire.DoEmpty}})
			return err
		},
	}
	for name, flush := range flushes {
		testutil.RunBubble(t, name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			var second *Store
			flushed := make(chan error, 1)
			first, second := openJoinPair(t, func() {
				go func() { flushed <- flush(second, ctx) }()
				synctest.Wait() // wait until the flush has started
			}, func(cfg *Config) { cfg.HoldLevel = true })
			testutil.OK(t, first.Add(ctx, []byte("theirs"), []byte("data"), time.Hour))
			_, err := first.Put(ctx, []byte("theirs"), wire.Record{Value: []byte("data")}, wire.Condition{})
			testutil.OK(t, err)
			testutil.Until(t, func() error { return second.Join(ctx, []string{first.cfg.Peer}, false) })
			if err := <-flushed; err == nil {
				t.Error("the flush was acknowledged")
			}
			testutil.OK(t, first.Have(ctx, []byte("theirs")))
			_, err = first.Load(ctx, []byte("theirs"), true)
			testutil.OK(t, err)
		})
	}
}

// TestWritesWhileJoining checks that no acknowledged write is lost while clients write to a node that is joining a
// cluster.
//
// Its loops never sleep, so it needs the real clock. It does not run in parallel, because tests on the fake clock keep
// the process so busy that Join's requests can time out.
func TestWritesWhileJoining(t *testing.T) {
	testutil.Large(t)
	// Join needs a moment without sessions, which two writers may never leave. So they pause after this many writes.
	const maxWritesBeforeJoin = 100
	first, second := openJoinPair(t, func() {})
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	joined := make(chan struct{})
	var wg sync.WaitGroup
	for w := range 2 {
		wg.Go(func() {
			left := 20 // iterations to run after the node has joined
			for i := 0; left > 0 && ctx.Err() == nil; i++ {
				if i == maxWritesBeforeJoin {
					<-joined
				}
				select {
				case <-joined:
					left--
				default:
				}
				id := fmt.Appendf(nil, "%d of %d", i, w)
				if err := second.Add(ctx, id, []byte("data"), time.Hour); err == wire.Disconnected {
					continue // the outcome of the write is unknown
				} else if err != nil {
					t.Errorf("add: %v", err)
				}
				if err := second.Remove(ctx, id); err != nil && err != wire.Disconnected {
					t.Errorf("Remove of an acknowledged session: %v", err)
				}
			}
		})
	}
	refused := 0
	for {
		err := second.Join(ctx, []string{first.cfg.Peer}, false)
		if err == nil {
			break
		}
		// A refusal is expected while the joining node has sessions, or is too busy to respond to the leader.
		if !errors.Is(err, ErrRefused) || ctx.Err() != nil {
			t.Errorf("join: %v", err)
			break
		}
		refused++
	}
	close(joined)
	wg.Wait()
	t.Logf("joined after %d refusals", refused)
}
