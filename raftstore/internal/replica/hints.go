package replica

import (
	"context"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/wait"
)

const (
	// hintInterval is the minimum time between two requests that tell a member about this node's reads.
	hintInterval = 50 * time.Millisecond
	// hintTimeout is how long such a request may take, and so bounds the requests in flight.
	hintTimeout = time.Second
	// hintPause is how long a member gets no hints after a request has timed out, because a slow link is needed for the
	// Raft log. Other failures cause no pause: a member that has just restarted needs hints most, and may soon lead.
	hintPause = 5 * time.Second
)

// sendHints tells the other members which records this node has read, until the replica stops. The leader needs
// these hints to evict the records that are used least. See uses.go in package state.
func (r *Replica) sendHints() {
	var paused sync.Map // the IDs of the members that get no hints at present
	for {
		select {
		case <-r.Context.Done():
			return
		case <-r.State.HintsPending():
		}
		hints := r.State.TakeHints()
		for _, m := range r.Raft.Members() {
			if _, skip := paused.Load(m.ID); skip || m.ID == r.ID || len(hints) == 0 {
				continue
			}
			r.wg.Go(func() {
				ctx, cancel := context.WithTimeout(r.Context, hintTimeout)
				defer cancel()
				if r.peers.Hint(ctx, r.Raft.Peer(m), hints) != nil && ctx.Err() != nil {
					paused.Store(m.ID, true)
					wait.For(r.Context, hintPause)
					paused.Delete(m.ID)
				}
			})
		}
		wait.For(r.Context, hintInterval)
	}
}
