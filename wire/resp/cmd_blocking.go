package resp

import (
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

// BLPOP and its kin wait until a list or a sorted set has something to take, XREAD and XREADGROUP until a stream has
// more. In a transaction they do not wait, and no script may call them but for the last two.

// first and last say which argument of a command tells how many seconds it waits. Others do not wait.
const (
	timeoutFirst = 1 + iota
	timeoutLast
	blockOption // BLOCK and how many ms, if it waits at all
)

// mayWait tells whether a command with these arguments may wait until there is something to take.
func (c *command) mayBlock(args [][]byte) bool {
	if c.blocks != blockOption {
		return c.blocks != 0
	}
	r, err := parseXRead(args)
	return r.blocks && err == nil
}

// forever is for how long a command waits that is told to wait 0 seconds.
const forever = 100 * 365 * 24 * time.Hour

// seconds reads for how long a command waits.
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

// patient makes the handler of a command that may wait of one that does not.
func blocking(do func(*call) error) func(*call) error {
	return func(c *call) error {
		if _, err := c.command.blockTimeout(c.args); err != nil {
			return err
		}
		return do(c)
	}
}

// nothing answers that there is nothing to take.
func (c *call) replyEmpty() {
	c.outcome = wire.NotOK
	c.nullArray()
}

// from finds a collection to take something from. To a client that waits already, one of another type is none.
func (c *call) openSource(key []byte, kind wire.Type) (*openCollection, error) {
	h, err := c.open(key, kind)
	if err == errType && c.waited {
		h = &openCollection{key: key}
		h.Collection, err = collection.Open(kind, nil)
	}
	return h, err
}

// popFirst carries out BLPOP, BRPOP, BZPOPMIN and BZPOPMAX KEY... SECONDS.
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

// What waits may do so for ever, so it must leave room for others.
const (
	blockedDivisor   = 16      // which part of the server's requests may wait for something to take
	maxBlockingBytes = 4 << 10 // bytes of such a command
)

// wait begins a command that may wait.
func (cc *clientConn) beginBlocking(c *call) {
	var refused staticReply
	switch {
	case sizeOf(c.args) > maxBlockingBytes:
		refused = "-ERR a command that waits has up to 4 KiB here\r\n"
	case cc.s.waiters.n.Load() >= int64(cc.s.Limits().MaxRequests/blockedDivisor):
		refused = "-ERR too many clients wait already\r\n"
	}
	if refused != "" {
		cc.conn.Answer(refused)
		c.recordResult(wire.DataRange, []byte(refused))
		return
	}
	w := &blockedCall{call: *c, waiter: waiter{clientID: cc.id, woken: make(chan struct{}, 1), unblock: make(chan staticReply, 1)}}
	w.ExtraTimeout, _ = c.command.blockTimeout(c.args) // what is wrong with it, the first try finds too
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
		w.waiter.waitKeys = w.waiter.waitKeys[:1] // the other one is the target
	}
	w.Overhead = w.call.Own(w.Keep)
	w.call.blocking = true
	w.Waits = true
	cc.conn.Begin(w, keyspace.Queue)
	if cc.drainFirst = mutant.GoneWaiterPops; !cc.drainFirst {
		cc.conn.Suspend()
	}
}

// A waiting is a command that is tried until there is something to take.
type blockedCall struct {
	serve.Call
	call
	waiter
}

// pollInterval is how long the client that is the first to wait for a key waits until it looks again: another node may
// have changed the record.
const pollInterval = 100 * time.Millisecond

// Do implements [serve.Request].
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
			w.Free() // A waiting client holds no memory.
		}
		again = again && w.await(ctx, over.C, look.C)
		w.blockedFor += time.Since(tried)
	}
	over.Stop()
	look.Stop()
	s.waiters.remove(&w.waiter)
	if w.err == keyspace.ErrAbandoned {
		w.err, w.outcome, w.refused = nil, wire.NotOK, unblockedByStop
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

// stopped is what a client hears that waits while the server stops, in Redis' words for the like.
const unblockedByStop = staticReply("-UNBLOCKED force unblock from blocking operation, " +
	"instance state changed (master -> replica?)\r\n")

// backlogged ends the wait of a client that has sent more behind the blocking command than the server buffers.
const unblockedByBacklog = staticReply("-UNBLOCKED too much input is queued behind the blocking command\r\n")

// await waits until there may be something to take. The result is false if the time is over, or the client has gone:
// then nobody would have what is taken.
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

// AppendAnswer implements [serve.Answer].
func (w *blockedCall) AppendAnswer(dst []byte) []byte { return w.call.AppendAnswer(dst) }

// AppendFailure implements [serve.Request].
func (w *blockedCall) AppendFailure(dst []byte) []byte { return w.call.AppendFailure(dst) }

// A source is a record of the type from which a command takes something.
type waitKey struct {
	store.Name
	wire.Type
}

// A waiter is a client that waits for something to take.
type waiter struct {
	clientID int64
	waitKeys []waitKey
	woken    chan struct{}    // has room for one
	unblock  chan staticReply // the same; what the client hears in place of what it waits for
	refused  staticReply      // that
}

// waiters are the clients that wait, by what they wait for, in the order in which they came. Only the first of those
// who wait for the same looks for changes, so that many cost no more than one. When it leaves, it wakes the next.
type waiters struct {
	n     atomic.Int64
	mu    sync.Mutex
	byKey map[waitKey][]*waiter
	seen  map[waitKey]streamPosition // of the streams among them
}

// A sight is how a stream was when somebody who waits for it looked.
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
		if s.Type != wire.TypeStream { // of which nobody takes anything away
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

// saw wakes all who wait for a stream if it has changed since one of them looked.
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

// changed wakes those who wait for records that have changed.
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

// unblock carries out CLIENT UNBLOCK CLIENT [TIMEOUT | ERROR]: it ends another client's wait.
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

// wake wakes the first who waits for a source, or all who wait for a stream: what one of them waits for may have been
// there for another long since. The caller holds mu.
func (ws *waiters) wake(s waitKey) {
	queue := ws.byKey[s]
	if s.Type != wire.TypeStream {
		queue = queue[:min(len(queue), 1)]
	}
	for _, w := range queue {
		select {
		case w.woken <- struct{}{}:
		default: // it has not looked yet since it was woken
		}
	}
}
