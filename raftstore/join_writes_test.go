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

	"github.com/distcache/distcache/internal/testkit/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
	"github.com/distcache/distcache/wire"
)

// discardHook calls f when a node is about to give up its state to join a cluster.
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

// joiner opens a cluster of one node, and another node, which calls f when it is about to give up its state to join.
func openJoinPair(t *testing.T, f func()) (first, second *Store) {
	t.Helper()
	log := slog.New(&discardHook{slog.DiscardHandler, f})
	return openStandalone(t), openStandalone(t, func(cfg *Config) { cfg.Name, cfg.Logger = "n2", log })
}

// A write that a node takes when it is about to join a cluster is there afterwards, or was not acknowledged. Here the
// request has found the node serving before, and goes on late.
func TestLateWriteIsNotLostByJoin(t *testing.T) { testutil.Bubble(t, testLateWriteIsNotLostByJoin) }

func testLateWriteIsNotLostByJoin(t *testing.T) {
	var second *Store
	var late func()
	first, second := openJoinPair(t, func() { late() })
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	if err := second.Remove(ctx, []byte("none")); err != wire.NotOK { // which opens a client session
		t.Fatal(err)
	}
	n, session := second.node.Load(), second.sessions.current.Load()
	added := errors.New("not asked")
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
		t.Errorf("the request was answered with %v", added)
	}
}

// What concerns all sessions or records of a cluster does not reach the cluster that the node joins meanwhile.
func TestFlushDoesNotFollowAJoin(t *testing.T) {
	t.Parallel()
	flushes := map[string]func(*Store, context.Context) error{
		"sessions": func(s *Store, ctx context.Context) error { _, err := s.FlushSessions(ctx); return err },
		"records":  func(s *Store, ctx context.Context) error { _, err := s.FlushRecords(ctx); return err },
		"clear":    (*Store).Clear,
	}
	for name, flush := range flushes {
		testutil.RunBubble(t, name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
			defer cancel()
			var second *Store
			flushed := make(chan error, 1)
			first, second := openJoinPair(t, func() {
				go func() { flushed <- flush(second, ctx) }()
				synctest.Wait() // until the flush has begun
			})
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

// Clients write while their node joins a cluster. What was acknowledged is there, before and after.
func TestWritesWhileJoining(t *testing.T) {
	t.Parallel()
	first, second := openJoinPair(t, func() {})
	ctx, cancel := context.WithTimeout(t.Context(), testutil.Timeout)
	defer cancel()
	joined := make(chan struct{})
	var wg sync.WaitGroup
	for w := range 2 {
		wg.Go(func() {
			left := 20 // rounds after the node has joined
			for i := 0; left > 0 && ctx.Err() == nil; i++ {
				select {
				case <-joined:
					left--
				default:
				}
				id := fmt.Appendf(nil, "%d of %d", i, w)
				if err := second.Add(ctx, id, []byte("data"), time.Hour); err == wire.Disconnected {
					continue // it may be there, or not
				} else if err != nil {
					t.Errorf("add: %v", err)
				}
				if err := second.Remove(ctx, id); err != nil && err != wire.Disconnected {
					t.Errorf("a session that was acknowledged: %v", err)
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
		if !errors.Is(err, ErrRefused) || ctx.Err() != nil { // it has sessions, or is too busy to be reached
			t.Errorf("join: %v", err)
			break
		}
		refused++
	}
	close(joined)
	wg.Wait()
	t.Logf("joined after %d refusals", refused)
}
