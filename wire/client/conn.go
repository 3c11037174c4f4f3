package client

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/wire"
)

// Defaults of a ConnConfig.
const (
	DefaultMaxInFlight  = 512
	DefaultWriteTimeout = 5 * time.Second
)

// A ConnConfig says what a Conn speaks and how much of it. The zero value is what clients speak to a server.
type ConnConfig struct {
	// Rules are those of the answers; requests go out in the same class, and are held against the same operations
	// and largest payload. The zero value means wire.Responses.
	Rules wire.Rules
	// MaxInFlight is how many requests may be under way, queued ones included: DefaultMaxInFlight when 0.
	MaxInFlight int
	// WriteTimeout is how long the peer may take nothing of what is written before the connection is given up:
	// DefaultWriteTimeout when 0.
	WriteTimeout time.Duration
	// SmallFirst lets small requests go out before large ones that wait: those, of more than 16 KiB, take turns with
	// them. It is for a connection that many share, of whom each waits for an answer before its next request for the
	// same session or record.
	SmallFirst bool
}

// A Conn is one connection to a server, shared by any number of goroutines: their requests are under way together,
// and answers are matched to them by uid in whatever order they come. It never reconnects: once lost it stays lost,
// Done is closed, and every call fails with ErrNotSent.
//
// Requests go out in the order in which Do and Start were called, unless ConnConfig.SmallFirst is set. Those that come
// while a write is under way go out together in the next one.
type Conn struct {
	nc            net.Conn
	rules         wire.Rules
	writeTimeout  time.Duration
	slots         chan struct{} // one element for each request under way
	createdAt     time.Time
	lastHeard     atomic.Int64  // ns after made, so that a step of the clock does no harm
	gotResponse   atomic.Bool   // any answer at all
	midway        atomic.Bool   // through an answer
	done          chan struct{} // closed when the connection is lost
	leaving       chan struct{} // closed when the server has said that it is about to stop
	farewellAcked chan struct{} // closed when the server has answered AskFarewell
	farewellSent  atomic.Bool   // the request of AskFarewell has been started
	stateOps      atomic.Int32  // 1 more than StateOps; 0: the server has not said
	running       sync.WaitGroup
	calls         sync.Pool // of *call; not shared between connections

	mu               sync.Mutex
	writer           rawconn.Writer
	err              error            // why the connection was lost
	uid              uint32           // of the last request
	farewellUID      uint32           // of AskFarewell's request
	pending          map[uint32]*call // requests under way
	queue            queue            // those of pending that have not been written
	out              []byte           // the last that were taken from the queue
	batch            []batchEntry     // where these begin in out
	outstanding      int              // answers that the peer owes, those to callers who gave up included
	outstandingSince time.Time        // since when owed has not been 0
}

// NewConn makes a Conn of an open connection, which it then owns. A goroutine reads from it until it is lost or closed.
func NewConn(nc net.Conn, cfg ConnConfig) *Conn {
	c := &Conn{
		nc:            rawconn.Wrap(nc),
		rules:         cmp.Or(cfg.Rules, wire.Responses.WithState()),
		writeTimeout:  cmp.Or(max(cfg.WriteTimeout, 0), DefaultWriteTimeout),
		slots:         make(chan struct{}, cmp.Or(max(cfg.MaxInFlight, 0), DefaultMaxInFlight)),
		done:          make(chan struct{}),
		leaving:       make(chan struct{}),
		farewellAcked: make(chan struct{}),
		pending:       make(map[uint32]*call),
		createdAt:     time.Now(),
	}
	c.queue.smallFirst = cfg.SmallFirst
	c.writer.Init(c.nc, c.writeTimeout, &c.mu, writeSource{c})
	c.running.Go(c.read)
	return c
}

// Do sends a request and waits for its answer's payload, which belongs to the caller, who must not write to it. While
// too many requests are under way it waits for its turn.
//
// It returns as soon as ctx is done; the answer, when it comes later, is dropped. Errors are those of this package's
// group of sentinels; ErrNotSent among them says that nothing of the request left this process. The payload of the
// request is not used after Do has returned.
func (c *Conn) Do(ctx context.Context, op wire.Op, payload []byte) ([]byte, error) {
	if err := c.check(op, payload); err != nil {
		return nil, err
	}
	select {
	case c.slots <- struct{}{}:
	default:
		select {
		case c.slots <- struct{}{}:
		case <-ctx.Done():
			return nil, contextError(ctx, false)
		case <-c.done:
			return nil, c.notSent()
		}
	}
	if ctx.Err() != nil {
		<-c.slots
		return nil, contextError(ctx, false)
	}
	k := c.newCall(op)
	if _, err := c.enqueue(k, payload); err != nil {
		c.recycle(k)
		<-c.slots
		return nil, err
	}
	select {
	case <-k.done:
	case <-ctx.Done():
		if removed, sent := c.withdraw(k.uid); removed {
			return nil, contextError(ctx, sent)
		}
		<-k.done // answered in the same moment
	}
	response, err := k.payload, k.err
	c.recycle(k)
	return response, err
}

// Start sends a request without waiting. When it returns nil, fn is called exactly once, unless Cancel says otherwise:
// with the payload of the answer, which is valid until fn returns, or with an error as Do returns it. Calls of fn come
// from the goroutine that reads from the connection, or from whichever finds that it is lost (from within Abort, if
// that is how): fn must not block, nor call Close.
//
// ErrBusy when too many requests are under way. The payload of the request is not used after Start has returned. There
// is no time limit: the caller has Cancel.
func (c *Conn) Start(op wire.Op, payload []byte, fn func(payload []byte, err error)) (uid uint32, err error) {
	if err := c.check(op, payload); err != nil {
		return 0, err
	}
	select {
	case c.slots <- struct{}{}:
	default:
		return 0, errBusy
	}
	return c.start(op, payload, fn)
}

// start is Start for a caller that has checked the request and taken a slot.
func (c *Conn) start(op wire.Op, payload []byte, fn func(payload []byte, err error)) (uid uint32, err error) {
	k := c.newCall(op)
	k.fn = fn
	if uid, err = c.enqueue(k, payload); err != nil {
		c.recycle(k)
		<-c.slots
	}
	return uid, err
}

// Cancel gives up waiting for the answer to a request that Start gave this uid. It says whether that came in time:
// then the function given to Start is not called, and sent tells whether anything of the request may have been
// written.
func (c *Conn) Cancel(uid uint32) (canceled, sent bool) { return c.withdraw(uid) }

// Close closes the connection and waits until its goroutines have ended. Requests under way fail with ErrClosed. It
// may be called twice, and at any time except from a function given to Start.
func (c *Conn) Close() error {
	c.Abort(ErrClosed)
	c.running.Wait()
	return nil
}

// Abort closes the connection because of err, which requests under way will wrap, without waiting for anything. It is
// for who finds that an answer's payload makes no sense.
func (c *Conn) Abort(err error) { c.fail(err) }

// Done is closed when the connection is lost or closed.
func (c *Conn) Done() <-chan struct{} { return c.done }

// AskFarewell asks the server to say when it is about to stop. Then the channel is closed: the server still answers
// what it is asked, for a moment, but the next requests are better sent elsewhere. The server is asked only once, by
// the first call that does not find too many requests in flight. All calls return the same channel.
func (c *Conn) AskFarewell() <-chan struct{} {
	if !c.farewellSent.Load() {
		select {
		case c.slots <- struct{}{}:
			c.askFarewell()
		default:
		}
	}
	return c.leaving
}

// askFarewell sends the request of AskFarewell, unless it has been sent. The caller has taken a slot for it.
func (c *Conn) askFarewell() {
	if c.farewellSent.Swap(true) {
		<-c.slots
		return
	}
	uid, err := c.start(wire.OpHave, []byte(wire.Farewell), func(response []byte, err error) {
		if err != nil { // the connection is lost
			return
		}
		if len(response) == 2 {
			c.stateOps.Store(1 + int32(response[1]))
		}
		close(c.farewellAcked)
	})
	if err == nil {
		c.mu.Lock()
		c.farewellUID = uid
		c.mu.Unlock()
	}
}

// Learn asks the server as AskFarewell does, and waits for what it says of itself: see StateOps. It returns nil only if
// the server has responded, so that a server that says nothing of itself is known to be of the first release. If the
// connection is lost first, the error matches ErrNotSent.
func (c *Conn) Learn(ctx context.Context) error {
	for {
		var slots chan<- struct{} // nil once the request has been started
		if !c.farewellSent.Load() {
			slots = c.slots
		}
		select {
		case slots <- struct{}{}:
			c.askFarewell()
		case <-c.farewellAcked:
			return nil
		case <-c.done:
			return c.notSent()
		case <-ctx.Done():
			return contextError(ctx, false)
		}
	}
}

// StateOps is how many operations of [wire.ClassState] the server takes, if it has said so when AskFarewell asked. No
// others are sent, and otherwise none but those of the first release.
func (c *Conn) StateOps() (n int, said bool) {
	n = int(c.stateOps.Load()) - 1
	return n, n >= 0
}

// Err is why the connection was lost, nil while it is not.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// InFlight is the number of requests under way, without those whose caller gave up.
func (c *Conn) InFlight() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending)
}

// LastHeard is when something of an answer last came, or when the Conn was made.
func (c *Conn) LastHeard() time.Time { return c.createdAt.Add(time.Duration(c.lastHeard.Load())) }

// Midway tells whether part of an answer has arrived. Later answers can't come before its end, so their absence says
// nothing about the server.
func (c *Conn) Midway() bool { return c.midway.Load() }

// Silence is for how long the peer has owed an answer and sent nothing, 0 when it owes nothing. A peer that is frozen
// or cut off shows by it long before TCP notices. Answers owed to callers who gave up count.
func (c *Conn) Silence() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outstanding == 0 {
		return 0
	}
	return min(time.Since(c.outstandingSince), time.Since(c.LastHeard()))
}

func (c *Conn) check(op wire.Op, payload []byte) error {
	err := c.rules.Check(op, len(payload))
	if op.Class() == wire.ClassState {
		n, said := c.StateOps()
		if !said {
			n = wire.StateOps
		}
		if int(op&0xff) >= n {
			err = wire.UnknownRequest
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w: operation %d, %d bytes: %w", ErrNotSent, ErrRequest, op, len(payload), err)
	}
	return nil
}

// withdraw takes a request back: it removes it from what is pending and, when it has not been written, from the queue.
func (c *Conn) withdraw(uid uint32) (removed, sent bool) {
	c.mu.Lock()
	k := c.pending[uid]
	if k == nil {
		c.mu.Unlock()
		return false, true
	}
	delete(c.pending, uid)
	sent = k.list == nil && !k.unsent
	if k.list != nil {
		c.queue.remove(k)
	}
	c.mu.Unlock()
	c.recycle(k)
	<-c.slots
	return true, sent
}

// notSent is the error of a request that finds the connection lost.
func (c *Conn) notSent() error {
	return fmt.Errorf("%w: %w", ErrNotSent, c.Err())
}
