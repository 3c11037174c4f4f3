package resp

import (
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/resp/internal/command"
)

// This file connects commands to the tracking table (tracking.go). It collects the keys that a command reads and
// writes, and registers them when the command replies.
//
// # NOLOOP
//
// An event does not say who caused it. So a NOLOOP connection executes each write alone, and holds back its
// invalidations from before the write until the feed has caught up with the write (loopWindow). The invalidation of a
// key is then dropped only if all of these hold:
//
//  1. The write has succeeded and has changed the key.
//  2. The key has had exactly one event in the window, and the event is of the kind that the write causes.
//  3. No other connection of this server has written the key in the window. Such a write may share the event.
//  4. The command has not also read the key, whose value the client would then cache without being tracked.

const (
	// maxLagWait limits how long a tracked read waits for the event of a write that has already been acknowledged.
	maxLagWait = 50 * time.Millisecond
	// maxWindowKeys limits the keys in a loopWindow. Invalidations of further keys are sent immediately.
	maxWindowKeys = 1024
)

// A trackedCall records what one command does to keys, including the commands inside a transaction or script. It exists
// only while some connection of the server tracks.
type trackedCall struct {
	clock *changeClock
	start uint64 // the logical time before the command read anything
	// tracker is the tracker of the command's connection. It is nil if that connection does not track.
	tracker          *tracker
	ignoresOwnWrites bool // whether the connection has the option NOLOOP
	caches           bool // whether the client may cache what the command reads
	// scriptKeys holds the declared keys of the running script until it first reads. Redis then tracks all of them.
	scriptKeys [][]byte

	reads      []string
	writes     []keyEvent
	incomplete bool // whether a read could not be recorded, for example for lack of memory
	// succeeded is true once the command has replied without an error of the store. It is guarded by trackingTable.mu.
	succeeded bool
}

// readsKeys reports whether clients may cache the result of c until one of its keys changes.
func (c *tableRow) readsKeys() bool { return !c.Writes && !c.noScript && !c.immediate }

// track returns the trackedCall for a command that is about to be dispatched, or nil if it needs none.
func (cc *clientConn) track(clock *changeClock, c *tableRow, args [][]byte) *trackedCall {
	tr := cc.tracker.Load()
	if tr == nil && !c.Writes {
		return nil
	}
	t := &trackedCall{clock: clock, tracker: tr}
	if tr != nil {
		t.ignoresOwnWrites = tr.noLoop
		t.caches = !tr.optIn && !tr.optOut || tr.optIn == cc.caching
	}
	if t.caches && cc.readsLaggingKey(clock, c, args) {
		// Wait for the event of the key's latest write. If that event came after this read, it would invalidate a
		// value that is up to date.
		_ = cc.awaitFeed(maxLagWait)
	}
	t.start = clock.now.Load()
	return t
}

// readsLaggingKey reports whether the command reads a key whose latest acknowledged write has not arrived in the feed.
// It reports each such write only once.
func (cc *clientConn) readsLaggingKey(clock *changeClock, c *tableRow, args [][]byte) (found bool) {
	check := func(c *tableRow, args [][]byte) {
		for _, i := range c.KeysOf(args) {
			if lagging := &clock.slots[clock.slot(string(args[i]))].lagging; !c.Writes && lagging.Load() {
				lagging.Store(false)
				found = true
			}
		}
	}
	check(c, args)
	if t := cc.current.transaction; t != nil {
		for i := range t.steps {
			check(t.steps[i].tableRow, t.steps[i].args)
		}
	}
	return found
}

// restart discards what an earlier attempt of the command has recorded.
func (t *trackedCall) restart() {
	if t != nil {
		t.reads = nil
		t.writes = nil
		t.incomplete = false
	}
}

// noteReads records the keys of the command that c is about to execute, if the client may cache its result.
func (c *call) noteReads() {
	t := c.tracked
	if !t.caches {
		return
	}
	var keys [][]byte
	for _, i := range c.command.KeysOf(c.Args) {
		keys = append(keys, c.Args[i])
	}
	switch {
	case c.command.noScript: // The only such commands with keys are those that run scripts.
		t.scriptKeys = keys
		return
	case !c.command.readsKeys() || len(keys) == 0:
		return
	case c.scriptConn != nil:
		keys, t.scriptKeys = append(keys, t.scriptKeys...), nil
	}
	const recent = 16 // Skip the keys that were read recently, so that a loop over a few keys needs no further memory.
	for _, key := range keys {
		switch {
		case command.CheckKey(key) != "" || slices.Contains(t.reads[max(0, len(t.reads)-recent):], string(key)):
		case c.Direct || c.Memory.Grow(2*command.SliceCost+len(key)) == nil:
			t.reads = append(t.reads, string(key))
		default:
			t.incomplete = true
		}
	}
}

// noteWrites records the writes in c.Written for CLIENT TRACKING, and empties that list.
func (c *call) noteWrites() {
	for _, w := range c.Written {
		if c.s.tracking.openWindows.Load() > 0 {
			c.s.tracking.noteSharedWrite(c.tracked, w.Key)
		}
		// An unrecorded write is still invalidated through the feed.
		t := c.tracked
		hasRoom := t != nil && len(t.writes) < maxWindowKeys
		if hasRoom && c.Memory.Grow(2*command.SliceCost+len(w.Key)) == nil {
			kinds := wire.Stored
			if w.Deleted {
				kinds = wire.Deleted | wire.Moved
			}
			t.writes = append(t.writes, keyEvent{key: w.Key, kind: kinds})
		}
	}
	c.Written = nil
}

// savepoint returns the number of writes recorded so far. Pass that number to rollBack to discard all later writes.
func (t *trackedCall) savepoint() int {
	if t == nil {
		return 0
	}
	return len(t.writes)
}

func (t *trackedCall) rollBack(savepoint int) {
	if t != nil {
		t.writes = t.writes[:savepoint]
	}
}

// finishTracking registers the keys that c has read, and invalidates the cached keys that it has written, without
// waiting for the feed. It must be called in the critical section that queues the reply of a command that has
// succeeded.
func (c *call) finishTracking() {
	t, table := c.tracked, c.s.tracking
	if c.Direct && c.command.Writes && c.Outcome == wire.OK {
		t.writes = []keyEvent{{key: string(c.Args[1]), kind: wire.Stored | wire.Deleted}}
	}
	for _, w := range t.writes {
		if !t.clock.changedSince(w.key, t.start) {
			t.clock.slots[t.clock.slot(w.key)].lagging.Store(true)
		}
	}
	tr := t.tracker
	if tr == nil {
		return
	}
	table.mu.Lock()
	defer table.mu.Unlock()
	if _, tracking := table.trackers[tr]; !tracking {
		return
	}
	t.succeeded = true
	if t.incomplete {
		table.forgetAll(tr)
		tr.send(nil)
		return
	}
	for _, key := range t.reads {
		switch changed := t.clock.changedSince(key, t.start); {
		case changed && (!tr.broadcast || tr.covers(key)):
			table.forget(tr, key)
			tr.invalidate(key)
		case !tr.broadcast:
			table.remember(tr, key)
		}
	}
	for _, w := range t.writes {
		if !tr.noLoop && table.forget(tr, w.key) {
			tr.invalidate(w.key)
		}
	}
}

// covers reports whether key has one of the tracker's prefixes.
func (tr *tracker) covers(key string) bool {
	return slices.ContainsFunc(tr.scopes, func(sc scope) bool { return strings.HasPrefix(key, sc.prefix) })
}

// A loopWindow holds back the invalidations of a NOLOOP connection during one of its writes.
type loopWindow struct {
	call *trackedCall
	// kinds has an entry for each key whose invalidation is held back: the kind of its event, or 0 if it had several.
	kinds map[string]wire.Kinds
	order []string // the keys of kinds, in the order of their first events
	// shared holds the keys that other connections of this server have written, up to maxWindowKeys.
	shared map[string]bool
}

// holds reports whether w holds back the invalidation for e. A nil window holds nothing.
func (w *loopWindow) holds(e keyEvent) bool {
	if w == nil {
		return false
	}
	switch _, repeated := w.kinds[e.key]; {
	case repeated:
		w.kinds[e.key] = 0
	case len(w.order) == maxWindowKeys:
		return false
	default:
		w.kinds[e.key], w.order = e.kind, append(w.order, e.key)
	}
	return true
}

// noteSharedWrite tells the open windows of other commands that the command writer has written key. writer may be nil.
func (t *trackingTable) noteSharedWrite(writer *trackedCall, key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for tr := range t.windows {
		if w := tr.window; w.call != writer && len(w.shared) < maxWindowKeys {
			w.shared[key] = true
		}
	}
}

// trackWrite calls dispatch, which starts the write that call describes, for a connection that tracks.
func (cc *clientConn) trackWrite(call *trackedCall, dispatch func()) {
	if call.tracker.noLoop {
		cc.withoutLoop(call, dispatch)
		return
	}
	if cc.RESP3 {
		// The write's event may arrive before its result. As in Redis, the invalidation must follow the reply.
		cc.conn.HoldPushes()
	}
	dispatch()
}

// withoutLoop calls dispatch, which starts the write that call describes, and waits until the feed has reported the
// write. It sends the invalidations of that time, except those that the write itself has caused.
func (cc *clientConn) withoutLoop(call *trackedCall, dispatch func()) {
	t, tr := cc.s.tracking, call.tracker
	w := &loopWindow{call: call, kinds: make(map[string]wire.Kinds), shared: make(map[string]bool)}
	cc.conn.Drain()
	t.mu.Lock()
	tr.window, t.windows[tr] = w, struct{}{}
	t.openWindows.Add(1)
	t.mu.Unlock()

	dispatch()
	cc.usedStore = true
	err := cc.awaitFeed(cc.s.core.Limits().RequestTimeout)

	t.mu.Lock()
	defer t.mu.Unlock()
	tr.window = nil
	delete(t.windows, tr)
	t.openWindows.Add(-1)
	own := make(map[string]wire.Kinds)
	// A list that has reached its limit may be incomplete. Read call.writes only after success, because a command that
	// has timed out may still be running.
	succeeded := err == nil && call.succeeded
	if succeeded && len(w.shared) < maxWindowKeys && len(call.writes) < maxWindowKeys {
		for _, e := range call.writes {
			own[e.key] = e.kind
		}
		for _, key := range call.reads {
			delete(own, key)
		}
	}
	for _, key := range w.order {
		if own[key]&w.kinds[key] == 0 || w.shared[key] {
			tr.invalidate(key)
		}
	}
}
