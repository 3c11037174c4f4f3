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
	"github.com/distcache/distcache/internal/protocol/codec"
	"github.com/distcache/distcache/wire"
)

// These are the default values of the fields of [ConnConfig].
const (
	defaultMaxInFlight  = 512
	defaultWriteTimeout = 5 * time.Second
)

// A ConnConfig configures a [Conn]. The zero value is suitable for an ordinary client of a distcache server.
type ConnConfig struct {
	// Rules specifies which responses are valid, and also limits the operations and payload sizes of outgoing requests.
	// The zero value means wire.Responses.WithState(), which allows operations on both sessions and records.
	Rules wire.Rules
	// MaxInFlight is the maximum number of requests in flight, including requests queued for sending. Zero means 512.
	MaxInFlight int
	// WriteTimeout is how long a write may make no progress before the connection is closed. Zero means 5 seconds.
	WriteTimeout time.Duration
	// SmallFirst lets small requests overtake queued requests that are larger than 16 KiB. The connection then sends
	// small and large requests alternately.
	//
	// It is meant for a connection that many callers share. Because it reorders requests, each caller must wait for a
	// response before it sends another request for the same session or record.
	SmallFirst bool
}

// A Conn is a single connection to a server. It is safe for concurrent use: requests are pipelined, and responses are
// matched to requests by UID in any order. A Conn never reconnects. Once the connection is lost, the Done channel is
// closed and every new request fails with [ErrNotSent].
//
// Requests are sent in the order of the calls to Do and Start, unless ConnConfig.SmallFirst is set. Requests that
// arrive during a write are batched into the next write.
type Conn struct {
	nc           net.Conn
	rules        wire.Rules
	writeTimeout time.Duration
	slots        chan struct{} // semaphore with one element per request in flight
	createdAt    time.Time
	// lastHeard is when bytes last arrived from the server. It is stored in nanoseconds since createdAt, so that
	// changes of the wall clock do not affect it.
	lastHeard     atomic.Int64
	gotResponse   atomic.Bool   // whether any response has arrived
	midway        atomic.Bool   // whether a response has been partly received
	done          chan struct{} // closed when the connection is lost
	leaving       chan struct{} // closed when the server announces its shutdown
	notices       chan []byte   // the server's other notices
	farewellAcked chan struct{} // closed when the server agrees to announce its shutdown
	farewellSent  atomic.Bool   // whether the client has asked the server to announce its shutdown
	stateOps      atomic.Int32  // 1 + the number of record operations that the server supports; 0 if unknown
	running       sync.WaitGroup
	calls         sync.Pool // pool of *call values, private to this connection

	mu               sync.Mutex
	writer           rawconn.Writer
	err              error            // why the connection was lost; nil while it is open
	uid              uint32           // UID of the most recent request
	farewellUID      uint32           // UID of the request that subscribed to the shutdown notice, or 0
	pending          map[uint32]*call // requests in flight, by UID
	queue            queue            // pending requests that have not been written yet
	out              []byte           // encoded requests of the current or most recent write
	batch            []batchEntry     // the requests in the current or most recent write, with their buffer offsets
	outstanding      int              // number of sent requests without a response, including canceled requests
	outstandingSince time.Time        // when the number of requests awaiting a response last rose from zero
}

// NewConn returns a Conn that takes ownership of the open connection nc. It starts a goroutine that reads responses
// until the connection is lost or closed.
func NewConn(nc net.Conn, cfg ConnConfig) *Conn {
	c := &Conn{
		nc:            rawconn.Wrap(nc),
		rules:         cmp.Or(cfg.Rules, wire.Responses.WithState()),
		writeTimeout:  cmp.Or(max(cfg.WriteTimeout, 0), defaultWriteTimeout),
		slots:         make(chan struct{}, cmp.Or(max(cfg.MaxInFlight, 0), defaultMaxInFlight)),
		done:          make(chan struct{}),
		leaving:       make(chan struct{}),
		notices:       make(chan []byte, maxNotices),
		farewellAcked: make(chan struct{}),
		pending:       make(map[uint32]*call),
		createdAt:     time.Now(),
	}
	c.queue.smallFirst = cfg.SmallFirst
	c.writer.Init(c.nc, c.writeTimeout, &c.mu, writeSource{c})
	c.running.Go(c.read)
	return c
}

// Do sends a request and returns the payload of its response. The caller may keep the returned payload but must not
// modify it. Do does not retain the request payload. If the maximum number of requests is in flight, Do waits for one
// to complete.
//
// Do returns as soon as ctx is done, and a late response is discarded. The error matches [ErrNotSent] if no byte of the
// request was sent.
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
		<-k.done // the request completed just as ctx was done, so wait for its result
	}
	response, err := k.payload, k.err
	c.recycle(k)
	return response, err
}

// Start sends a request without waiting for the response. It does not retain payload. It returns [ErrBusy] if the
// maximum number of requests is in flight. The request has no timeout; use [Conn.Cancel] to abandon it.
//
// If Start returns nil, fn is called exactly once, unless the request is canceled first. fn receives either the
// response payload, which is valid only until fn returns, or an error as from [Conn.Do]. It runs on the connection's
// reader goroutine, or on the goroutine that detects the loss of the connection, which may be a caller of Abort. fn
// must not block or call Close.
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

// start queues a request whose response is passed to fn. The caller must have validated the request and acquired the
// semaphore c.slots, which limits the requests in flight.
func (c *Conn) start(op wire.Op, payload []byte, fn func(payload []byte, err error)) (uid uint32, err error) {
	k := c.newCall(op)
	k.fn = fn
	if uid, err = c.enqueue(k, payload); err != nil {
		c.recycle(k)
		<-c.slots
	}
	return uid, err
}

// Cancel abandons the request with the given UID, as returned by [Conn.Start]. The result canceled is true if the
// request was still pending, in which case its callback is never called. The result sent is true if any part of the
// request may have been written to the connection.
func (c *Conn) Cancel(uid uint32) (canceled, sent bool) { return c.withdraw(uid) }

// Close closes the connection and waits for its goroutines to exit. Requests in flight fail with [ErrClosed]. Close may
// be called more than once, but not from a callback passed to Start.
func (c *Conn) Close() error {
	c.Abort(ErrClosed)
	c.running.Wait()
	return nil
}

// Abort closes the connection without waiting. Requests in flight fail with an error that wraps err. Call Abort when a
// response payload turns out to be malformed.
func (c *Conn) Abort(err error) { c.fail(err) }

// Done returns a channel that is closed when the connection is lost or closed.
func (c *Conn) Done() <-chan struct{} { return c.done }

// AskFarewell implements [remote.Link].
func (c connExtension) AskFarewell() <-chan struct{} {
	if !c.farewellSent.Load() {
		select {
		case c.slots <- struct{}{}:
			c.askFarewell()
		default:
		}
	}
	return c.leaving
}

// maxNotices is the number of unread notices from which a Conn discards further ones.
const maxNotices = 8

// Notices implements [remote.Link].
func (c connExtension) Notices() <-chan []byte { return c.notices }

// askFarewell asks the server to send a notice before it shuts down. It sends this request at most once per connection.
// The caller must have acquired the semaphore c.slots, which limits the requests in flight.
func (c *Conn) askFarewell() {
	if c.farewellSent.Swap(true) {
		<-c.slots
		return
	}
	uid, err := c.start(wire.OpHave, []byte(codec.Farewell), func(response []byte, err error) {
		if err != nil { // the request could not be started, because the connection is lost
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

// Learn asks the server which operations it supports, and waits for the response. The Conn refuses to send unsupported
// operations. Until it has learned them, it assumes that of the operations on records, the server supports only LOAD,
// STORE, ERASE and CLEAR.
//
// Learn returns nil if the server has responded, even if it is the original C server, which does not list its
// operations. If the connection is lost before the response, the error matches [ErrNotSent].
func (c *Conn) Learn(ctx context.Context) error {
	for {
		// Sending on c.slots reserves capacity for the query. If the query has already been sent, use a nil channel
		// instead, which disables that case of the select.
		var slots chan<- struct{}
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

// Err returns the reason why the connection was lost, or nil while it is open.
func (c *Conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// InFlight returns the number of requests in flight, excluding canceled requests.
func (c *Conn) InFlight() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.pending)
}

// Silence returns how long the server has sent nothing while a response was outstanding, or 0 if none is outstanding.
// Responses to canceled requests count as outstanding. Silence reveals a frozen or unreachable server long before TCP
// does.
func (c *Conn) Silence() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.outstanding == 0 {
		return 0
	}
	return min(time.Since(c.outstandingSince), time.Since(connExtension{c}.LastHeard()))
}

func (c *Conn) check(op wire.Op, payload []byte) error {
	err := c.rules.Check(op, len(payload))
	if op.Class() == wire.ClassState {
		n, said := connExtension{c}.StateOps()
		if !said {
			n = codec.StateOps
		}
		if int(op&0xff) >= n {
			err = wire.UnknownRequest
		}
	}
	if err != nil {
		return fmt.Errorf("%w: %w: cannot send operation %d with a payload of %d bytes: %w",
			ErrNotSent, ErrRequest, op, len(payload), err)
	}
	return nil
}

// withdraw cancels the request with the given UID, and takes it off the send queue if it is still there. It returns two
// booleans:
//   - removed is true if the request was still waiting for its response.
//   - sent is true if any part of the request may have been written to the connection.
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

// notSent returns the error for a request made after the connection was lost.
func (c *Conn) notSent() error {
	return fmt.Errorf("%w: %w", ErrNotSent, c.Err())
}
