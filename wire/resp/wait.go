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
	first = 1 + iota
	last
	option // BLOCK and how many ms, if it waits at all
)

// mayWait tells whether a command with these arguments may wait until there is something to take.
func (c *command) mayWait(args [][]byte) bool {
	if c.waits != option {
		return c.waits != 0
	}
	r, err := readingOf(args)
	return r.waits && err == nil
}

// forever is for how long a command waits that is told to wait 0 seconds.
const forever = 100 * 365 * 24 * time.Hour

// seconds reads for how long a command waits.
func (c *command) seconds(args [][]byte) (time.Duration, error) {
	if c.waits == option {
		r, err := readingOf(args)
		return r.wait, err
	}
	arg := args[1]
	if c.waits == last {
		arg = args[len(args)-1]
	}
	switch n, isNumber := double(arg); {
	case !isNumber:
		return 0, words("-ERR timeout is not a float or out of range\r\n")
	case n < 0:
		return 0, words("-ERR timeout is negative\r\n")
	case n > (1<<63-1)/1000:
		return 0, words("-ERR timeout is out of range\r\n")
	case n == 0:
		return forever, nil
	default:
		return time.Duration(min(n, forever.Seconds()) * float64(time.Second)), nil
	}
}

// patient makes the handler of a command that may wait of one that does not.
func patient(do func(*call) error) func(*call) error {
	return func(c *call) error {
		if _, err := c.command.seconds(c.args); err != nil {
			return err
		}
		return do(c)
	}
}

// nothing answers that there is nothing to take.
func (c *call) nothing() {
	c.outcome = wire.NotOK
	c.nullArray()
}

// from finds a collection to take something from. To a client that waits already, one of another type is none.
func (c *call) from(key []byte, kind wire.Type) (*held, error) {
	h, err := c.open(key, kind)
	if err == errType && c.waited {
		h = &held{key: key}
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
		h, err := c.from(key, kind)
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
	c.nothing()
	return nil
}

// What waits may do so for ever, so it must leave room for others.
const (
	waitingPart = 16      // which part of the server's requests may wait for something to take
	maxWaiting  = 4 << 10 // bytes of such a command
)

// wait begins a command that may wait.
func (n *session) wait(o *call) {
	var refused words
	switch {
	case sizeOf(o.args) > maxWaiting:
		refused = "-ERR a command that waits has up to 4 KiB here\r\n"
	case n.s.waiters.n.Load() >= int64(n.s.Limits().MaxRequests/waitingPart):
		refused = "-ERR too many clients wait already\r\n"
	}
	if refused != "" {
		n.conn.Answer(refused)
		o.end(wire.DataRange, []byte(refused))
		return
	}
	w := &waiting{call: *o, waiter: waiter{client: n.id, woken: make(chan struct{}, 1), ended: make(chan words, 1)}}
	w.Longer, _ = o.command.seconds(o.args) // what is wrong with it, the first try finds too
	kind := wire.TypeList
	if strings.HasPrefix(o.command.name, "bz") {
		kind = wire.TypeSortedSet
	} else if o.command.waits == option {
		kind = wire.TypeStream
	}
	for _, name := range o.names(nil) {
		w.waiter.sources = append(w.waiter.sources, source{name, kind})
	}
	if len(w.waiter.sources) == 2 && o.command.keys == twoKeys {
		w.waiter.sources = w.waiter.sources[:1] // the other one is the target
	}
	w.Overhead = w.call.Own(w.Keep)
	w.call.waits = true
	w.Waits = true
	n.conn.Begin(w, keyspace.Queue)
	if n.alone = mutant.GoneWaiterPops; !n.alone {
		n.conn.Suspend()
	}
}

// A waiting is a command that is tried until there is something to take.
type waiting struct {
	serve.Call
	call
	waiter
}

// lookPause is how long the client that is the first to wait for a key waits until it looks again: another node may
// have changed the record.
const lookPause = 100 * time.Millisecond

// Do implements [serve.Request].
func (w *waiting) Do(ctx context.Context) {
	s := w.s
	s.waiters.add(&w.waiter)
	over, look := time.NewTimer(w.Longer), time.NewTicker(lookPause)
	for again := true; again; w.waited = true {
		try, cancel := context.WithTimeout(ctx, s.Limits().RequestTimeout)
		w.call.Do(try)
		cancel()
		tried := time.Now()
		if again = w.err == nil && w.outcome == wire.NotOK; again {
			w.Free() // A waiting client holds no memory.
		}
		again = again && w.await(ctx, over.C, look.C)
		w.idle += time.Since(tried)
	}
	over.Stop()
	look.Stop()
	s.waiters.remove(&w.waiter)
	if w.err == keyspace.ErrAbandoned {
		w.err, w.outcome, w.refused = nil, wire.NotOK, stopped
	}
	if w.err == nil && w.outcome == wire.NotOK {
		w.out = append(w.out[:0], w.refused...)
		if w.refused == "" {
			w.out = w.appendNone(w.out)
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
const stopped = words("-UNBLOCKED force unblock from blocking operation, " +
	"instance state changed (master -> replica?)\r\n")

// backlogged ends the wait of a client that has sent more behind the blocking command than the server buffers.
const backlogged = words("-UNBLOCKED too much input is queued behind the blocking command\r\n")

// await waits until there may be something to take. The result is false if the time is over, or the client has gone:
// then nobody would have what is taken.
func (w *waiting) await(ctx context.Context, over, look <-chan time.Time) bool {
	for {
		again := false
		select {
		case <-w.woken:
			again = true
		case <-look:
			again = w.s.waiters.isFirst(&w.waiter)
		case w.refused = <-w.ended:
			return false
		case <-over:
			return false
		case <-ctx.Done():
		}
		if w.n.conn.Over() || ctx.Err() != nil {
			w.refused = stopped
			return false
		}
		if w.n.conn.Backlogged() {
			w.refused = backlogged
			return false
		}
		if again {
			w.refused = w.user.forbid(w.command, w.args)
			return w.refused == ""
		}
	}
}

// AppendAnswer implements [serve.Answer].
func (w *waiting) AppendAnswer(dst []byte) []byte { return w.call.AppendAnswer(dst) }

// AppendFailure implements [serve.Request].
func (w *waiting) AppendFailure(dst []byte) []byte { return w.call.AppendFailure(dst) }

// A source is a record of the type from which a command takes something.
type source struct {
	store.Name
	wire.Type
}

// A waiter is a client that waits for something to take.
type waiter struct {
	client  int64
	sources []source
	woken   chan struct{} // has room for one
	ended   chan words    // the same; what the client hears in place of what it waits for
	refused words         // that
}

// waiters are the clients that wait, by what they wait for, in the order in which they came. Only the first of those
// who wait for the same looks for changes, so that many cost no more than one. When it leaves, it wakes the next.
type waiters struct {
	n        atomic.Int64
	mu       sync.Mutex
	bySource map[source][]*waiter
	seen     map[source]sight // of the streams among them
}

// A sight is how a stream was when somebody who waits for it looked.
type sight struct {
	there  bool
	last   collection.ID
	groups int
}

func (all *waiters) add(w *waiter) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.bySource == nil {
		all.bySource = make(map[source][]*waiter)
	}
	for _, s := range w.sources {
		all.bySource[s] = append(all.bySource[s], w)
	}
	all.n.Add(1)
}

func (all *waiters) remove(w *waiter) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range w.sources {
		all.bySource[s] = slices.DeleteFunc(all.bySource[s], func(x *waiter) bool { return x == w })
		if len(all.bySource[s]) == 0 {
			delete(all.bySource, s)
			delete(all.seen, s)
		}
		if s.Type != wire.TypeStream { // of which nobody takes anything away
			all.wake(s)
		}
	}
	all.n.Add(-1)
}

func (all *waiters) isFirst(w *waiter) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.ContainsFunc(w.sources, func(s source) bool { return all.bySource[s][0] == w })
}

// saw wakes all who wait for a stream if it has changed since one of them looked.
func (all *waiters) saw(s source, now sight) {
	all.mu.Lock()
	defer all.mu.Unlock()
	before, known := all.seen[s]
	if len(all.bySource[s]) == 0 || known && before == now {
		return
	}
	if all.seen == nil {
		all.seen = make(map[source]sight)
	}
	if all.seen[s] = now; known {
		all.wake(s)
	}
}

// changed wakes those who wait for records that have changed.
func (all *waiters) changed(sources []source) {
	if len(sources) == 0 || all.n.Load() == 0 {
		return
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, s := range sources {
		all.wake(s)
	}
}

// unblock carries out CLIENT UNBLOCK CLIENT [TIMEOUT | ERROR]: it ends another client's wait.
func (n *session) unblock(args [][]byte) words {
	client, isNumber := integer(args[2])
	answer := words("")
	switch {
	case len(args) > 4, len(args) == 4 && !is(args[3], "TIMEOUT") && !is(args[3], "ERROR"):
		return "-ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR\r\n"
	case !isNumber:
		return notInteger
	case len(args) == 4 && is(args[3], "ERROR"):
		answer = "-UNBLOCKED client unblocked via CLIENT UNBLOCK\r\n"
	}
	all := &n.s.waiters
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, those := range all.bySource {
		for _, w := range those {
			if w.client == client {
				select {
				case w.ended <- answer:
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
func (all *waiters) wake(s source) {
	those := all.bySource[s]
	if s.Type != wire.TypeStream {
		those = those[:min(len(those), 1)]
	}
	for _, w := range those {
		select {
		case w.woken <- struct{}{}:
		default: // it has not looked yet since it was woken
		}
	}
}
