package raftstore

import (
	"context"
	"errors"
	"time"

	"github.com/distcache/distcache/wire"
)

// retryPause is how long a request that could not be carried out waits before it is asked again, unless a change of
// leadership is heard of first. It doubles each time, up to maxRetryPause: many may wait.
const (
	retryPause    = 20 * time.Millisecond
	maxRetryPause = 160 * time.Millisecond
)

// retry calls f with the present node until it returns something else than errRetry, or ctx is done: then it is
// Disconnected.
func (s *Store) retry(ctx context.Context, f func(*node) error) error {
	for pause := retryPause; ; pause = min(2*pause, maxRetryPause) {
		n := s.node.Load()
		if ctx.Err() != nil { // see here
			return wire.Disconnected
		}
		leaderChanged := n.Raft.LeaderChanged()
		err := f(n)
		if !errors.Is(err, errRetry) {
			if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
				return wire.Disconnected
			}
			return err
		}
		t := time.NewTimer(pause)
		select {
		case <-ctx.Done():
			t.Stop()
			return wire.Disconnected
		case <-s.ctx.Done():
			t.Stop()
			return wire.Disconnected
		case <-leaderChanged:
			t.Stop()
			pause = retryPause / 2
		case <-t.C:
		}
	}
}

// here returns a context for what concerns a whole cluster, such as a flush: it ends when this node stops to join
// another cluster, before retry gives the next node.
func (s *Store) replicaContext(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	n := s.node.Load()
	if !n.Go(func() { // who closes the node waits for that
		select {
		case <-n.Context.Done():
			cancel(ErrNoLeader)
		case <-ctx.Done():
		}
	}) {
		cancel(ErrNoLeader)
	}
	return ctx, func() { cancel(nil) }
}
