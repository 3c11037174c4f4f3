package proxy

import (
	"bytes"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/core/clientsession"
	"github.com/distcache/distcache/internal/core/remote"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// A Proxy is a [store.Keyspace] that asks servers. Make one with [New]; any number of goroutines may use it at once.
type Proxy struct {
	calls    // the methods of store.Records, which all call ask
	keyspace // the others of store.Keyspace, which call executeExtended
	cfg      Config
	timing   timing
	current  atomic.Pointer[link] // where requests go; nil: nowhere. Changed under mu.
	trouble  chan struct{}        // see Trouble

	refused    atomic.Uint64 // requests answered Disconnected because no server took them
	retried    atomic.Uint64 // requests sent once more
	unknown    atomic.Uint64 // writes whose fate is unknown
	maxRetries atomic.Int32  // how often a call may be sent again: the number of servers

	client atomic.Pointer[clientsession.Session] // under which writes are sent; nil: under none

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu        sync.Mutex // taken before link.mu and the mutex of a connection
	closed    bool
	upstreams []*upstream   // in order of preference
	untried   int           // servers that have not been tried yet
	settled   chan struct{} // closed when there is a server in use, or all have been tried
	readyAt   time.Time     // when a server was last seen to be ready, or the Proxy made

	registering bool      // as a client; see register
	registerAt  time.Time // the earliest next attempt
}

// Both are embedded under names that are not exported.
type (
	calls    = store.Func
	keyspace = remote.Keyspace
)

var (
	_ store.AsyncStore = (*Proxy)(nil)
	_ store.Keyspace   = (*Proxy)(nil)
	_ store.Readier    = (*Proxy)(nil)
)

// New makes a proxy and begins to connect to all its servers. It does not wait for any: see [Proxy.Settle].
func New(cfg Config) (*Proxy, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	p := &Proxy{cfg: cfg, timing: timingFor(cfg.Timeout), trouble: make(chan struct{}, 1), settled: make(chan struct{}),
		readyAt: time.Now()}
	p.calls, p.keyspace = p.execute, p.executeExtended
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, s := range cfg.Servers {
		p.upstreams = append(p.upstreams, p.newUpstream(s))
	}
	p.reindex()
	return p, nil
}

// Settle waits until a server is in use, or each has been tried once, or ctx is done. It says whether one is in use.
func (p *Proxy) Settle(ctx context.Context) bool {
	select {
	case <-p.settled:
	case <-ctx.Done():
	}
	return p.current.Load() != nil
}

// Close closes the connections. Requests under way, and all later ones, are answered Disconnected. It may be called
// twice.
func (p *Proxy) Close() error {
	p.mu.Lock()
	p.closed = true
	p.current.Store(nil)
	p.mu.Unlock()
	p.cancel()
	p.wg.Wait()
	return nil
}

// ask starts a request and waits for its end, or for that of ctx.
func (p *Proxy) execute(ctx context.Context, r *store.Request) store.Result {
	return p.wait(ctx, func(deadline time.Time, done store.Completion) { p.Start(r, deadline, done) })
}

// executeExtended is ask for the operations that came after the first release.
func (p *Proxy) executeExtended(ctx context.Context, op wire.Op, message []byte) ([]byte, error) {
	result := p.wait(ctx, func(deadline time.Time, done store.Completion) {
		c := p.newCall(deadline, done)
		c.op, c.message = op, message
		p.send(c)
	})
	return result.Data, result.Err
}

func (p *Proxy) wait(ctx context.Context, start func(time.Time, store.Completion)) store.Result {
	deadline := time.Now().Add(p.cfg.Timeout)
	if d, ok := ctx.Deadline(); ok && d.Before(deadline) {
		deadline = d
	}
	w := make(waiter, 1)
	start(deadline, w)
	select {
	case result := <-w:
		return result
	case <-ctx.Done():
		return store.Result{Err: wire.Disconnected}
	}
}

// A waiter waits for the end of a request, and may go away before it.
type waiter chan store.Result

func (w waiter) Done(r store.Result) {
	r.Data = bytes.Clone(r.Data)
	w <- r
}

// Start implements [store.AsyncStore].
func (p *Proxy) Start(r *store.Request, deadline time.Time, done store.Completion) {
	c := p.newCall(deadline, done)
	var err error
	if c.op, c.message, err = client.Encode(c.small[:wire.OnceOverhead], r); err != nil {
		c.fail(err)
		return
	}
	p.send(c)
}

func (p *Proxy) newCall(deadline time.Time, done store.Completion) *call {
	c := &call{p: p, deadline: deadline, done: done}
	c.onReply = c.reply
	return c
}
