package resp

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/mutant"
	"github.com/distcache/distcache/internal/core/collection"
	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// This file implements blocking commands. BLPOP and similar commands block until a list or sorted set has an element.
// XREAD and XREADGROUP block until a stream has new entries. Blocking is a retry loop around the non-blocking handler:
//
//  1. A write through this server wakes the clients that are blocked on its key.
//  2. Writes through other nodes are found by polling. Only the first client in each key's queue polls.
//  3. For lists and sorted sets, only the first client in the queue is woken, and it wakes the next when it leaves. For
//     streams, all clients are woken.
//  4. A blocked client holds no execution memory, and pops nothing once it is known to have disconnected.
//
// Inside a transaction these commands do not block. Scripts may call BLMPOP and BZMPOP, which do not block
// there either, and XREAD and XREADGROUP without BLOCK.

// These constants say where a blocking command has its timeout argument. timeoutFirst means the first argument, and
// timeoutLast means the last argument. Both timeouts are in seconds.
const (
	timeoutFirst = 1 + iota
	timeoutLast
	blockOption // the command blocks only if it has a BLOCK option, in milliseconds
)

// mayBlock reports whether the command, with these arguments, may block until data is available.
func (c *command) mayBlock(args [][]byte) bool {
	if c.blocks != blockOption {
		return c.blocks != 0
	}
	r, err := parseXRead(args)
	return r.blocks && err == nil
}

// forever is the timeout used when a client passes 0 to a blocking command, which means no timeout.
const forever = 100 * 365 * 24 * time.Hour

// blockTimeout parses the timeout of a blocking command from its arguments.
func (c *command) blockTimeout(args [][]byte) (time.Duration, error) {
	if c.blocks == blockOption {
		r, err := parseXRead(args)
		return r.timeout, err
	}
	arg := args[1]
	if c.blocks == timeoutLast {
		arg = args[len(args)-1]
	}
	switch n, isNumber := parseFloat(arg); {
	case !isNumber:
		return 0, staticReply("-ERR timeout is not a float or out of range\r\n")
	case n < 0:
		return 0, staticReply("-ERR timeout is negative\r\n")
	case n > (1<<63-1)/1000:
		return 0, staticReply("-ERR timeout is out of range\r\n")
	case n == 0:
		return forever, nil
	default:
		return time.Duration(min(n, forever.Seconds()) * float64(time.Second)), nil
	}
}

// blocking wraps a handler for use in a blocking command such as BLPOP. The wrapper validates the timeout argument and
// then calls the handler once. The waiting and retrying happen in blockedCall.Do.
func blocking(do func(*call) error) func(*call) error {
	return func(c *call) error {
		if _, err := c.command.blockTimeout(c.args); err != nil {
			return err
		}
		return do(c)
	}
}

// replyEmpty replies with a null array and marks the call as a miss. A blocking command then waits and retries.
func (c *call) replyEmpty() {
	c.outcome = wire.NotOK
	c.nullArray()
}

// openSource opens the collection at key for a pop command. If the client has already blocked, a key of another type
// counts as empty instead of causing an error.
func (c *call) openSource(key []byte, kind wire.Type) (*openCollection, error) {
	h, err := c.open(key, kind)
	if err == errType && c.waited {
		h = &openCollection{key: key}
		h.Collection, err = collection.Open(kind, nil)
	}
	return h, err
}

// popFirst makes one attempt at BLPOP, BRPOP, BZPOPMIN or BZPOPMAX: it pops an element from the first key that is not
// empty.
func (c *call) popFirst() error {
	kind := wire.TypeList
	if c.command.name[1] == 'z' {
		kind = wire.TypeSortedSet
	}
	for _, key := range c.args[1 : len(c.args)-1] {
		h, err := c.openSource(key, kind)
		if err != nil {
			return err
		}
		if h.Len() == 0 {
			continue
		}
		all, err := c.pop(h, 1, c.is("brpop") || c.is("bzpopmax"))
		if err != nil {
			return err
		}
		if kind == wire.TypeList {
			c.array(2)
		} else {
			c.array(3)
		}
		c.bulk(key)
		c.element(kind, all[0], kind == wire.TypeSortedSet, false)
		return nil
	}
	c.replyEmpty()
	return nil
}

// A command such as BLPOP may stay blocked forever. These limits stop blocked commands from using up the request
// capacity and memory that other commands need.
const (
	blockedDivisor   = 16      // at most MaxRequests/blockedDivisor commands may be blocked at once
	maxBlockingBytes = 4 << 10 // maximum total bytes in the arguments of a blocking command
)

// beginBlocking starts a command that may block, and suspends the connection's later commands until it finishes. It
// rejects the command if it is too large or too many clients are blocked.
func (cc *clientConn) beginBlocking(c *call) {
	var refused staticReply
	switch {
	case sizeOf(c.args) > maxBlockingBytes:
		refused = "-LIMIT a command that waits has up to 4 KiB here\r\n"
	case cc.s.waiters.n.Load() >= int64(cc.s.Limits().MaxRequests/blockedDivisor):
		refused = "-OVERLOADED too many clients wait already\r\n"
	}
	if refused != "" {
		cc.conn.Answer(refused)
		c.recordResult(wire.DataRange, []byte(refused))
		return
	}
	w := &blockedCall{call: *c,
		waiter: waiter{clientID: cc.id, woken: make(chan struct{}, 1), unblock: make(chan staticReply, 1)}}
	w.ExtraTimeout, _ = c.command.blockTimeout(c.args) // Ignore an invalid timeout here; the first attempt reports it.
	kind := wire.TypeList
	if strings.HasPrefix(c.command.name, "bz") {
		kind = wire.TypeSortedSet
	} else if c.command.blocks == blockOption {
		kind = wire.TypeStream
	}
	for _, name := range c.names(nil) {
		w.waiter.waitKeys = append(w.waiter.waitKeys, waitKey{name, kind})
	}
	if len(w.waiter.waitKeys) == 2 && c.command.keys == twoKeys {
		w.waiter.waitKeys = w.waiter.waitKeys[:1] // Wait only on the source key; the second key is the destination.
	}
	w.Overhead = w.call.Own(w.Keep)
	w.call.blocking = true
	w.Waits = true
	cc.conn.Begin(w, keyspace.Queue)
	if cc.drainFirst = mutant.GoneWaiterPops; !cc.drainFirst {
		cc.conn.Suspend()
	}
}

// A blockedCall is a blocking command in progress. It is retried until data is available or its timeout expires.
type blockedCall struct {
	serve.Call
	call
	waiter
}

// pollInterval is how often a blocked command such as BLPOP is retried, to notice writes made through other nodes. If
// several clients are blocked on one key, only the longest-waiting client polls.
const pollInterval = 100 * time.Millisecond

// Do implements [serve.Request]. It retries the command until the command finds data, fails, times out or is unblocked.
func (w *blockedCall) Do(ctx context.Context) {
	s := w.s
	s.waiters.add(&w.waiter)
	over, look := time.NewTimer(w.ExtraTimeout), time.NewTicker(pollInterval)
	for again := true; again; w.waited = true {
		try, cancel := context.WithTimeout(ctx, s.Limits().RequestTimeout)
		w.call.Do(try)
		cancel()
		tried := time.Now()
		if again = w.err == nil && w.outcome == wire.NotOK; again {
			w.Free() // Release the command's memory before waiting, so that other commands can use it.
		}
		again = again && w.await(ctx, over.C, look.C)
		w.blockedFor += time.Since(tried)
	}
	over.Stop()
	look.Stop()
	s.waiters.remove(&w.waiter)
	if w.err == keyspace.ErrAbandoned {
		w.err, w.outcome, w.refused = nil, wire.NotOK, cmp.Or(w.user.check(w.command, w.args), unblockedByStop)
	}
	if w.err == nil && w.outcome == wire.NotOK {
		w.out = append(w.out[:0], w.refused...)
		if w.refused == "" {
			w.out = w.appendNullArray(w.out)
		}
	}
	if w.Writes() && w.InDoubt() {
		w.FailFollowers()
	}
	w.Prepaid = w.lease.Detach(replyCopies * len(w.out))
	w.Finish()
	w.Free()
}

// unblockedByStop is the reply to a client that is blocked when the server stops. The text is Redis's message for a
// similar situation.
const unblockedByStop = staticReply("-UNBLOCKED force unblock from blocking operation, " +
	"instance state changed (master -> replica?)\r\n")

// unblockedByBacklog is the error reply that ends a blocking command when the client keeps sending commands and
// overflows the server's input buffer.
const unblockedByBacklog = staticReply("-UNBLOCKED too much input is queued behind the blocking command\r\n")

// await blocks until it is time to retry the command, and then returns true. The first channel parameter signals the
// command's timeout. The second ticks whenever the store should be polled.
//
// await returns false if the command must not be retried:
//   - The command has timed out.
//   - The client has been unblocked, or has lost its permissions.
//   - The client has disconnected, so an element popped for it would be lost.
func (w *blockedCall) await(ctx context.Context, over, look <-chan time.Time) bool {
	for {
		again := false
		select {
		case <-w.woken:
			again = true
		case <-look:
			again = w.s.waiters.isFirst(&w.waiter)
		case w.refused = <-w.unblock:
			return false
		case <-over:
			return false
		case <-ctx.Done():
		}
		if w.client.conn.Over() || ctx.Err() != nil {
			w.refused = unblockedByStop
			return false
		}
		if w.client.conn.Backlogged() {
			w.refused = unblockedByBacklog
			return false
		}
		if again {
			w.refused = w.user.check(w.command, w.args)
			return w.refused == ""
		}
	}
}

// AppendAnswer appends the reply of the embedded call to dst, for package serve.
func (w *blockedCall) AppendAnswer(dst []byte) []byte { return w.call.AppendAnswer(dst) }

// AppendFailure implements [serve.Request] by forwarding to the embedded call.
func (w *blockedCall) AppendFailure(dst []byte) []byte { return w.call.AppendTimeout(dst, w.Started()) }

// A waitKey identifies what a blocked client waits for: a key, and the type of value that the client's command expects
// there.
type waitKey struct {
	store.Name
	wire.Type
}

// A waiter is the entry of one blocked client in the server's wait queues.
type waiter struct {
	clientID int64
	waitKeys []waitKey
	woken    chan struct{} // signals that the command should be retried; has capacity 1
	// unblock receives the reply to send when CLIENT UNBLOCK ends the wait. An empty reply means that the command
	// behaves as if it had timed out. The channel has capacity 1.
	unblock chan staticReply
	refused staticReply // error reply that ended the wait, or "" for a timeout
}

// waiters holds a FIFO queue of blocked clients for each key. Only the first client in a queue polls the store, so many
// clients cost no more than one. When a client leaves the queue of a list or sorted set, the next client is woken.
type waiters struct {
	n     atomic.Int64
	mu    sync.Mutex
	byKey map[waitKey][]*waiter
	seen  map[waitKey]streamPosition // last observed state of each stream that has blocked clients
}

// A streamPosition is a summary of a stream: whether it exists, its newest entry ID and its number of consumer groups.
// When the summary changes, the clients that are blocked on the stream are woken.
type streamPosition struct {
	exists bool
	last   collection.ID
	groups int
}

func (ws *waiters) add(w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.byKey == nil {
		ws.byKey = make(map[waitKey][]*waiter)
	}
	for _, s := range w.waitKeys {
		ws.byKey[s] = append(ws.byKey[s], w)
	}
	ws.n.Add(1)
}

func (ws *waiters) remove(w *waiter) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, s := range w.waitKeys {
		ws.byKey[s] = slices.DeleteFunc(ws.byKey[s], func(x *waiter) bool { return x == w })
		if len(ws.byKey[s]) == 0 {
			delete(ws.byKey, s)
			delete(ws.seen, s)
		}
		// Wake the next client blocked on this list or sorted set, because elements may remain. Streams need no such
		// handover, because reading a stream removes nothing.
		if s.Type != wire.TypeStream {
			ws.wake(s)
		}
	}
	ws.n.Add(-1)
}

func (ws *waiters) isFirst(w *waiter) bool {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	return slices.ContainsFunc(w.waitKeys, func(s waitKey) bool { return ws.byKey[s][0] == w })
}

// observe records the current state of stream s. If the state differs from the previous observation, it wakes all
// clients blocked on the stream.
func (ws *waiters) observe(s waitKey, now streamPosition) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	before, known := ws.seen[s]
	if len(ws.byKey[s]) == 0 || known && before == now {
		return
	}
	if ws.seen == nil {
		ws.seen = make(map[waitKey]streamPosition)
	}
	if ws.seen[s] = now; known {
		ws.wake(s)
	}
}

// changed wakes the clients that are blocked on the given keys, which have just been written.
func (ws *waiters) changed(sources []waitKey) {
	if len(sources) == 0 || ws.n.Load() == 0 {
		return
	}
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, s := range sources {
		ws.wake(s)
	}
}

// unblock executes CLIENT UNBLOCK client-id [TIMEOUT | ERROR], which ends another client's blocking command.
func (cc *clientConn) unblock(args [][]byte) staticReply {
	client, isNumber := integer(args[2])
	answer := staticReply("")
	switch {
	case len(args) > 4, len(args) == 4 && !is(args[3], "TIMEOUT") && !is(args[3], "ERROR"):
		return "-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR\r\n"
	case !isNumber:
		return notInteger
	case len(args) == 4 && is(args[3], "ERROR"):
		answer = "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"
	}
	all := &cc.s.waiters
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, queue := range all.byKey {
		for _, w := range queue {
			if w.clientID == client {
				select {
				case w.unblock <- answer:
				default:
				}
				return one
			}
		}
	}
	return zero
}

// wake wakes the first client blocked on s. For a stream it wakes all blocked clients, because each may be waiting for
// a different ID. The caller must hold ws.mu.
func (ws *waiters) wake(s waitKey) {
	queue := ws.byKey[s]
	if s.Type != wire.TypeStream {
		queue = queue[:min(len(queue), 1)]
	}
	for _, w := range queue {
		select {
		case w.woken <- struct{}{}:
		default: // A wake-up is already pending.
		}
	}
}
