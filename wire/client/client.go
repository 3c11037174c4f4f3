package client

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"github.com/distcache/distcache/internal/base/rawconn"
	"github.com/distcache/distcache/internal/core/remote"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

var _ store.Keyspace = (*Client)(nil)

// Defaults of a Client.
const (
	DefaultTimeout     = 3 * time.Second
	DefaultDialTimeout = 3 * time.Second
)

// After a failure to connect, or a connection that was lost without a single answer, the next attempt waits for this
// long, doubled each time; calls in between fail at once.
const (
	minBackoff = 10 * time.Millisecond
	maxBackoff = time.Second
)

// An Option changes a Client's defaults.
type Option func(*Client)

// WithTimeout bounds calls whose context has no deadline of its own; DefaultTimeout unless given.
func WithTimeout(d time.Duration) Option { return func(c *Client) { c.timeout = d } }

// WithDialTimeout bounds each attempt to connect; DefaultDialTimeout unless given.
func WithDialTimeout(d time.Duration) Option { return func(c *Client) { c.dialTimeout = d } }

// WithMaxInFlight sets how many calls may be under way at once, DefaultMaxInFlight unless given; more wait their turn.
func WithMaxInFlight(n int) Option { return func(c *Client) { c.cfg.MaxInFlight = n } }

// WithTLS sets what to connect with to an address TLS:HOST:PORT, and is refused with any other address, and with
// WithDialer. If config has no ServerName, the server's certificate must be for HOST. nil is the zero configuration.
func WithTLS(config *tls.Config) Option {
	if config == nil {
		config = new(tls.Config)
	}
	return func(c *Client) { c.tls = &wire.TLS{Config: config} }
}

// WithSocketUser names users, by number, who may listen on the unix socket that the client connects to, besides root
// and the user of this process. Others are refused: a path such as /tmp/scache can be anybody's.
func WithSocketUser(uids ...int) Option { return func(c *Client) { c.users = uids } }

// WithDialer sets how to connect, for a connection that is to be wrapped. The address is then only a name.
func WithDialer(dial func(context.Context) (net.Conn, error)) Option {
	return func(c *Client) { c.dial = dial }
}

// A Client is a session cache on the other side of a connection. Any number of goroutines may call it at once; their
// requests are under way together on the one connection. When that is lost, the next call opens another.
//
// Every call returns when its context is done, and after the client's own timeout when the context has no deadline.
// What a call returns is nil, a [wire.Status] that the server answered (or would have answered: sizes and timeouts
// are held against the protocol's ranges first), or an error of this package's group. Get and Have are asked a second
// time, on a new connection, when the first was lost with them under way. Add and Remove never are: ErrLost leaves it
// to the caller, who alone knows whether asking again is harmless.
type Client struct {
	timeout     time.Duration
	dialTimeout time.Duration
	dial        func(context.Context) (net.Conn, error)
	tls         *wire.TLS
	users       []int // who may listen on a unix socket
	cfg         ConnConfig
	stop        context.CancelFunc // ends a dial under way
	stopped     context.Context
	dials       singleflight.Group // one attempt to connect, shared by all calls that wait for it

	mu          sync.Mutex
	conn        *Conn
	connectedAt time.Time
	failures    int       // in a row
	nextAttempt time.Time // the earliest next attempt
	lastErr     error
	closed      bool
}

// Dial makes a Client of a server's address, as in "IP:localhost:9001" or "UNIX:/tmp/scache" (see
// [wire.ParseAddress]), and connects to it. A server that can't be reached is an error; after that the Client looks
// after its connection itself.
func Dial(address string, opts ...Option) (*Client, error) {
	c, err := New(address, opts...)
	if err != nil {
		return nil, err
	}
	return c.connectOrClose(address)
}

// At is Dial of an address that is parsed already, and may have been given a TLS configuration.
func At(a wire.Address, opts ...Option) (*Client, error) {
	c := newWithOptions(opts)
	if err := c.setAddress(a); err != nil {
		return nil, err
	}
	return c.connectOrClose(a.String())
}

// setAddress has the client connect to an address, unless there is a dialer.
func (c *Client) setAddress(a wire.Address) error {
	if c.tls != nil {
		if c.dial != nil || !a.Secure() {
			return errors.New("client: WithTLS is for an address TLS:HOST:PORT, without WithDialer")
		}
		a = a.WithTLS(c.tls)
	}
	if c.dial == nil {
		c.dial = rawconn.OwnedBy(a.Dial, c.users...)
	}
	return nil
}

// connected returns the client once it has connected.
func (c *Client) connectOrClose(address string) (*Client, error) {
	if _, err := c.connection(context.Background()); err != nil {
		_ = c.Close()
		return nil, fmt.Errorf("connect to %s: %w", address, err)
	}
	return c, nil
}

// New is Dial without connecting: the first call does that.
func New(address string, opts ...Option) (*Client, error) {
	c := newWithOptions(opts)
	var a wire.Address
	if c.dial == nil {
		var err error
		if a, err = wire.ParseAddress(address); err != nil {
			return nil, err
		}
	}
	if err := c.setAddress(a); err != nil {
		return nil, err
	}
	return c, nil
}

func newWithOptions(opts []Option) *Client {
	c := &Client{timeout: DefaultTimeout, dialTimeout: DefaultDialTimeout}
	for _, o := range opts {
		o(c)
	}
	c.stopped, c.stop = context.WithCancel(context.Background())
	return c
}

// Add stores a session for the given time, of which whole milliseconds count. MatchingSession when a live session has
// that id: it stays as it was. An error that matches NotOK when the server refuses the session, as on a full disk.
func (c *Client) Add(ctx context.Context, id, data []byte, timeout time.Duration) error {
	_, err := c.execute(ctx, &store.Request{Op: store.Add, ID: id, Data: data, Timeout: timeout})
	if err == wire.NotOK {
		return addRefusedError{}
	}
	return err
}

// refused is NotOK as the answer to an ADD.
type addRefusedError struct{}

func (addRefusedError) Error() string { return "the server refused the session: its disk may be full" }

func (addRefusedError) Unwrap() error { return wire.NotOK }

// Get returns a live session's data, which belongs to the caller, who does not write to it. NotOK when there is none.
func (c *Client) Get(ctx context.Context, id []byte) ([]byte, error) {
	r, err := c.execute(ctx, &store.Request{Op: store.Get, ID: id})
	return r.Data, err
}

// Remove deletes a live session; NotOK when there is none.
func (c *Client) Remove(ctx context.Context, id []byte) error {
	_, err := c.execute(ctx, &store.Request{Op: store.Remove, ID: id})
	return err
}

// Have says whether a live session has that id: nil or NotOK.
func (c *Client) Have(ctx context.Context, id []byte) error {
	_, err := c.execute(ctx, &store.Request{Op: store.Have, ID: id})
	return err
}

// Load implements [store.Records]. A server that knows no shared state closes the connection: ErrLost.
func (c *Client) Load(ctx context.Context, key []byte, value bool) (wire.Record, error) {
	r, err := c.execute(ctx, &store.Request{Op: store.Load, ID: key, Brief: !value})
	return wire.Record{Value: r.Data, Flags: r.Flags, Timeout: r.Timeout, Version: r.Version}, err
}

// Put implements [store.Records]; see Load.
func (c *Client) Put(ctx context.Context, key []byte, r wire.Record, cond wire.Condition) (uint64, error) {
	put := store.PutRequest(key, &r, cond)
	result, err := c.execute(ctx, put)
	return result.Version, err
}

// Erase implements [store.Records]; see Load.
func (c *Client) Erase(ctx context.Context, key []byte, cond wire.Condition) error {
	_, err := c.execute(ctx, &store.Request{Op: store.Erase, ID: key, If: cond})
	return err
}

// Clear implements [store.Records]; see Load. Servers refuse it, with NotOK, unless they are told to allow it.
func (c *Client) Clear(ctx context.Context) error {
	_, err := c.execute(ctx, &store.Request{Op: store.Clear})
	return err
}

// Read implements [store.Keyspace].
func (c *Client) Read(ctx context.Context, names []store.Name, how store.How) ([]wire.Record, error) {
	return remote.Keyspace(c.doKeyspaceOp).Read(ctx, names, how)
}

// Commit implements [store.Keyspace]. Servers refuse to empty a database, with NotOK, unless they are told to allow it.
func (c *Client) Commit(ctx context.Context, parts []wire.Part) (version uint64, err error) {
	return remote.Keyspace(c.doKeyspaceOp).Commit(ctx, parts)
}

// Scan implements [store.Keyspace].
func (c *Client) Scan(ctx context.Context, db uint8, cursor uint64, count int, prefix []byte) (found []store.Found,
	next uint64, err error) {
	return remote.Keyspace(c.doKeyspaceOp).Scan(ctx, db, cursor, count, prefix)
}

// Count implements [store.Keyspace].
func (c *Client) Count(ctx context.Context) ([wire.Databases]store.Count, error) {
	return remote.Keyspace(c.doKeyspaceOp).Count(ctx)
}

// later has the server carry out an operation that came after the first release.
func (c *Client) doKeyspaceOp(ctx context.Context, op wire.Op, message []byte) ([]byte, error) {
	response, conn, err := c.do(ctx, op, message[wire.OnceOverhead:])
	if errors.Is(err, wire.UnknownRequest) {
		return nil, wire.UnknownRequest
	}
	if err != nil {
		return nil, err
	}
	result, err := decodeResponse(conn, op, response)
	return result.Data, err
}

// Close closes the connection. Calls under way fail with ErrClosed, as do all later ones. It may be called twice.
func (c *Client) Close() error {
	c.mu.Lock()
	c.closed = true
	conn := c.conn
	c.mu.Unlock()
	c.stop()
	if conn != nil {
		_ = conn.Close()
	}
	_, _, _ = c.dials.Do("", func() (any, error) { return nil, nil }) // waits for the attempt under way
	return nil
}

// ask has the server carry out a request.
func (c *Client) execute(ctx context.Context, r *store.Request) (store.Result, error) {
	op, payload, err := Encode(nil, r)
	if err != nil {
		return store.Result{}, err
	}
	response, conn, err := c.do(ctx, op, payload)
	if err != nil {
		return store.Result{}, err
	}
	return decodeResponse(conn, op, response)
}

// decoded reads an answer. One that makes no sense ends the connection.
func decodeResponse(conn *Conn, op wire.Op, response []byte) (store.Result, error) {
	result, err := Decode(op, response)
	if err != nil {
		conn.Abort(err)
		return store.Result{}, fmt.Errorf("%w: %w", ErrLost, err)
	}
	return result, result.Err
}

// do sends a request and waits for its answer. One that a lost connection left unsent goes to a new one, as does one
// that may be sent again; once.
func (c *Client) do(ctx context.Context, op wire.Op, payload []byte) ([]byte, *Conn, error) {
	if _, has := ctx.Deadline(); !has && c.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.timeout)
		defer cancel()
	}
	response, conn, err := c.try(ctx, op, payload)
	if err == nil || conn == nil || ctx.Err() != nil || errors.Is(err, ErrClosed) {
		return response, conn, err
	}
	lost := errors.Is(err, ErrLost) && IsRead(op) && !errors.Is(err, wire.ErrCorrupt)
	if !lost && (!errors.Is(err, ErrNotSent) || conn.Err() == nil) {
		return nil, nil, err
	}
	response, conn, again := c.try(ctx, op, payload)
	if lost && errors.Is(again, ErrNotSent) { // which is true of the second attempt only
		return nil, nil, err
	}
	return response, conn, again
}

// try sends a request once. Without a connection conn is nil.
func (c *Client) try(ctx context.Context, op wire.Op, payload []byte) (response []byte, conn *Conn, err error) {
	if conn, err = c.connection(ctx); err != nil {
		return nil, nil, err
	}
	if op.Index() == wire.ClientOps { // one that the server may not know, and then closes the connection
		if err = conn.Learn(ctx); err != nil {
			return nil, conn, err
		}
	}
	response, err = conn.Do(ctx, op, payload)
	return response, conn, err
}

// connection returns the connection, after opening a new one when there is none. Errors match ErrNotSent.
func (c *Client) connection(ctx context.Context) (*Conn, error) {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return nil, fmt.Errorf("%w: %w", ErrNotSent, ErrClosed)
	}
	if c.conn != nil {
		if c.conn.Err() == nil {
			defer c.mu.Unlock()
			return c.conn, nil
		}
		c.dropLostConn()
	}
	if time.Now().Before(c.nextAttempt) {
		defer c.mu.Unlock()
		return nil, fmt.Errorf("%w: not connected: %w", ErrNotSent, c.lastErr)
	}
	dialled := c.dials.DoChan("", c.connect) // under mu: an attempt that has ended has left conn or nextAttempt
	c.mu.Unlock()
	select {
	case r := <-dialled:
		if r.Err != nil {
			return nil, r.Err
		}
		return r.Val.(*Conn), nil
	case <-ctx.Done():
		return nil, contextError(ctx, false)
	}
}

// forget drops a lost connection. A server that takes connections and answers nothing counts as one that can't be
// reached.
func (c *Client) dropLostConn() {
	if c.conn.gotResponse.Load() {
		c.failures = 0
	} else {
		c.recordFailure(c.connectedAt, c.conn.Err())
	}
	c.conn = nil
}

// failed notes a failure, and when to try again: a while after the attempt.
func (c *Client) recordFailure(tried time.Time, err error) {
	wait := min(minBackoff<<min(c.failures, 10), maxBackoff)
	wait = wait/2 + rand.N(wait/2) // so that a thousand clients don't come back together
	c.failures++
	c.nextAttempt = tried.Add(wait)
	c.lastErr = err
}

// connect makes an attempt to connect. Its time limit is its own, not that of the call that happened to come first.
func (c *Client) connect() (any, error) {
	ctx, cancel := context.WithTimeout(c.stopped, c.dialTimeout)
	nc, err := c.dial(ctx)
	cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.closed:
		if err == nil {
			_ = nc.Close()
		}
		return nil, fmt.Errorf("%w: %w", ErrNotSent, ErrClosed)
	case err != nil:
		c.recordFailure(time.Now(), err)
		return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
	}
	c.conn, c.connectedAt = NewConn(nc, c.cfg), time.Now()
	return c.conn, nil
}
