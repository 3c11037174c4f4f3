package peernet

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/internal/base/tick"
)

// Pausing replication while the cluster is idle
//
// hashicorp/raft sends every follower an empty AppendEntries request once per commit timeout, even if the follower
// already knows the commit index. A longer commit timeout would delay the followers after every write. Instead, the
// transport blocks Raft's replication goroutine for as long as that goroutine has nothing new to send. The invariants
// are:
//
//  1. Every request of that goroutine is sent without delay. The goroutine blocks only afterwards.
//  2. The goroutine blocks only after it has told the follower that the last entry of the leader's log is committed.
//     The commit index cannot advance again until the log grows.
//  3. Transport.Appending is called before Raft stores an entry. It releases the goroutine, and prevents further pauses
//     until that entry has been sent and committed too.
//  4. The goroutine is also released when its pipeline closes, when this node's role changes, after maxIdlePause, and
//     when a heartbeat fails or is rejected. A restarted follower needs the commit index again, and a deposed leader
//     must notice the newer term, which Raft ignores in the response to a heartbeat.
//  5. A follower can end the pause too (Hooks.NeedsAppend). It sets NoRetryBackoff in its response to a heartbeat,
//     where Raft ignores that field.
//  6. While replication is paused, heartbeats are delayed to the aligned ticks of idleHeartbeat, so that they
//     share their wake-ups with other periodic tasks. Two heartbeats are never much further apart than that period.
//  7. A heartbeat is delayed before it is sent, never afterwards. The leader therefore never believes that its last
//     contact with a follower is more recent than it is, and a follower notices a dead leader no later than before.

const (
	// maxIdlePause is the longest time for which replication to an up-to-date follower is paused.
	maxIdlePause = 5 * time.Second
	// idleHeartbeat is the time between heartbeats while replication is paused.
	idleHeartbeat = 200 * time.Millisecond
	// minIdleLease is the shortest lease with which heartbeats are delayed. It leaves time for one TCP retransmission.
	minIdleLease = 500 * time.Millisecond
)

// idleGate blocks replication goroutines while the log does not grow. The zero value is ready to use.
type idleGate struct {
	mu   sync.Mutex
	last uint64 // last is the index of the entry that Raft has most recently begun to store.
	// resumed is closed to release the blocked goroutines. It is nil if none has blocked since the last release.
	resumed chan struct{}
	// beats holds when each follower was last sent a heartbeat. It is nil whenever resumed is nil.
	beats map[raft.ServerID]time.Time
}

// Appending tells the transport that Raft is about to store log entries up to index.
func (t *Transport) Appending(index uint64) {
	t.idle.mu.Lock()
	defer t.idle.mu.Unlock()
	t.idle.last = index
	t.idle.releaseLocked()
}

// Resume ends all pauses of replication. Call it after this node's Raft role has changed, after Raft has begun to shut
// down, and before waiting for a round of heartbeats.
func (t *Transport) Resume() {
	t.idle.mu.Lock()
	defer t.idle.mu.Unlock()
	t.idle.releaseLocked()
}

func (g *idleGate) releaseLocked() {
	if g.resumed != nil {
		close(g.resumed)
		g.resumed, g.beats = nil, nil
	}
}

// pauseAt returns a channel that is closed when replication must resume. It returns nil unless the log ends at index.
func (g *idleGate) pauseAt(index uint64) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.last != index {
		return nil
	}
	if g.resumed == nil {
		g.resumed, g.beats = make(chan struct{}), make(map[raft.ServerID]time.Time)
	}
	return g.resumed
}

// A pausingPipeline is a pipeline that blocks its sender while there is nothing new to send.
type pausingPipeline struct {
	*pipeline
	transport *Transport
}

// AppendEntries sends req without waiting for the response, and then pauses if the follower is up to date.
func (p pausingPipeline) AppendEntries(req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) (raft.AppendFuture, error) {
	f, err := p.pipeline.AppendEntries(req, resp)
	if err == nil {
		p.transport.pauseIfIdle(req, p.closed)
	}
	return f, err
}

// pauseIfIdle blocks if sent, a request that has just been sent, leaves nothing more to tell the follower. It returns
// early if the channel closed is closed.
func (t *Transport) pauseIfIdle(sent *raft.AppendEntriesRequest, closed <-chan struct{}) {
	if len(sent.Entries) > 0 || sent.LeaderCommitIndex != sent.PrevLogEntry || t.hooks.Leads == nil {
		return
	}
	// Raft's heartbeats may be a fifth of the heartbeat timeout apart. A much shorter lease depends on other requests.
	if t.hooks.Lease <= t.hooks.Heartbeat/4*3 {
		return
	}
	// Check the role after getting the channel, so that a concurrent change of the role is not missed.
	resumed := t.idle.pauseAt(sent.PrevLogEntry)
	if resumed != nil && t.hooks.Leads(sent.Term) {
		t.sleep(maxIdlePause, resumed, closed)
	}
}

// heartbeatDelay returns how long the next heartbeat to the follower id may wait for an aligned tick, and a
// channel that is closed when the wait must end early. The delay is 0 unless replication is paused.
func (g *idleGate) heartbeatDelay(id raft.ServerID) (time.Duration, <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.resumed == nil {
		return 0, nil
	}
	now, delay := time.Now(), tick.Delay(idleHeartbeat)
	if now.Add(delay).After(g.beats[id].Add(idleHeartbeat + idleHeartbeat/16)) {
		delay = 0
	}
	g.beats[id] = now.Add(delay)
	return delay, g.resumed
}

// delayHeartbeat blocks until the next heartbeat to the follower id should be sent.
func (t *Transport) delayHeartbeat(id raft.ServerID) {
	if t.hooks.Lease < minIdleLease {
		return
	}
	if delay, resumed := t.idle.heartbeatDelay(id); delay > 0 {
		t.sleep(delay, resumed, nil)
	}
}

// sleep blocks for d, or until one of the two channels or the transport is closed.
func (t *Transport) sleep(d time.Duration, resumed, closed <-chan struct{}) {
	timeout := time.NewTimer(d)
	defer timeout.Stop()
	select {
	case <-resumed:
	case <-closed:
	case <-t.done:
	case <-timeout.C:
	}
}
