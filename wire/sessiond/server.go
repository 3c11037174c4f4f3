package sessiond

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/access"
	"github.com/distcache/distcache/internal/base/poison"
	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/engine/optional"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// ErrClosed is returned by Serve if it is called after Shutdown or Close.
var ErrClosed = errors.New("sessiond: closed")

// A Config configures a [Server]. Only Store is required; any other zero field selects its default.
type Config struct {
	// Store holds the sessions. The caller must close it after closing the server.
	Store store.Store
	// Logger receives warnings about store failures and dropped requests. If it is nil, nothing is logged.
	Logger *slog.Logger
	// Observe, if not nil, is called after each request that reached the store. It receives the command ("new", "get"
	// or "remove"), the resulting status, and the time since the request was read. It is called concurrently from the
	// serving goroutines, and must be fast.
	Observe func(command string, status wire.Status, took time.Duration)
	// Clients lists the networks from which requests are accepted. The default is loopback, private and link-local
	// addresses.
	Clients []netip.Prefix
	// AllowRemove lets clients delete sessions. It is off by default, because stunnel also sends REMOVE when it evicts
	// a session from its own full cache, although other servers may still need that session.
	AllowRemove bool
	// MaxWait is the maximum time that a request may spend in the socket's receive queue, for example while the process
	// is suspended. Older requests are dropped. This needs kernel receive timestamps, which are used only on Linux. The
	// default is 1 s.
	MaxWait time.Duration
	// RequestTimeout is the timeout for each store operation. The default is 2 s.
	RequestTimeout time.Duration
	// MaxRequests is the maximum number of concurrent requests. Further requests are dropped. The default is 1024.
	MaxRequests int
}

// A Server serves one store on any number of UDP sockets. It is safe for concurrent use. Create one with [New].
type Server struct {
	cfg      Config
	store    optional.Interfaces // the optional interfaces of cfg.Store
	slots    chan struct{}       // a semaphore with one element per request in flight
	pool     sync.Pool           // reusable *datagram values
	counters counters
	log      *ratelog.Logger

	ctx    context.Context // the parent context of all requests
	cancel context.CancelFunc

	mu      sync.Mutex
	stopped bool
	conns   map[*net.UDPConn]struct{}
	serving sync.WaitGroup
}

// New returns a Server for cfg. It starts no goroutines. It fails if cfg.Store is nil or a limit is negative.
func New(cfg Config) (*Server, error) {
	switch {
	case cfg.Store == nil:
		return nil, errors.New("sessiond: Config.Store is nil")
	case cfg.MaxWait < 0 || cfg.RequestTimeout < 0 || cfg.MaxRequests < 0:
		return nil, fmt.Errorf("sessiond: a limit is negative: MaxWait %v, RequestTimeout %v, MaxRequests %d",
			cfg.MaxWait, cfg.RequestTimeout, cfg.MaxRequests)
	}
	cfg.MaxWait = cmp.Or(cfg.MaxWait, time.Second)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, 2*time.Second)
	cfg.MaxRequests = cmp.Or(cfg.MaxRequests, 1024)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	if err := optional.CheckRules(cfg.Store); err != nil {
		return nil, fmt.Errorf("sessiond: %w", err)
	}
	s := &Server{cfg: cfg, slots: make(chan struct{}, cfg.MaxRequests), conns: make(map[*net.UDPConn]struct{}),
		log: ratelog.New(cfg.Logger)}
	s.store = optional.Of(cfg.Store)
	s.pool.New = func() any { return new(datagram) }
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Serve serves the requests that arrive on c. It returns nil when the server is shut down, or an error if reading from
// c fails. Serve always closes c.
func (s *Server) Serve(c *net.UDPConn) error {
	defer c.Close()
	s.mu.Lock()
	if s.stopped {
		s.mu.Unlock()
		return ErrClosed
	}
	s.conns[c] = struct{}{}
	s.serving.Add(1)
	s.mu.Unlock()
	defer s.serving.Done()
	if err := enableTimestamps(c); err != nil {
		return fmt.Errorf("sessiond: %w", err)
	}

	client := s.store.Guard.Client(nil, c)
	var requests sync.WaitGroup
	defer requests.Wait()
	for {
		d := s.pool.Get().(*datagram)
		if err := d.receive(c); err != nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			delete(s.conns, c)
			if s.stopped {
				return nil
			}
			return fmt.Errorf("sessiond: %w", err)
		}
		if !s.admit(d) {
			s.pool.Put(d)
			continue
		}
		if _, known := client.Current(); known && s.isNonBlocking(d) {
			s.execute(s.ctx, c, client, d)
			continue
		}
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(s.ctx, s.cfg.RequestTimeout)
			defer cancel()
			s.execute(ctx, c, client, d)
		})
	}
}

// admit reports whether the request d should be executed. If so, admit acquires the semaphore s.slots, which limits the
// requests in flight. Otherwise it records in the statistics why d was dropped.
func (s *Server) admit(d *datagram) bool {
	f := &s.counters
	switch {
	case !s.isAllowedClient(d.from.Addr()):
		f.strangers.Add(1)
		s.log.Warn("request dropped: sender is not in an allowed network", "remote", d.from.String())
		return false
	case d.waited > s.cfg.MaxWait:
		f.late.Add(1)
		return false
	case !d.valid():
		f.broken.Add(1)
		s.log.Warn("request dropped: not a valid sessiond datagram", "remote", d.from.String(), "bytes", d.size)
		return false
	case d.command() == remove && !s.cfg.AllowRemove:
		f.ignored.Add(1)
		return false
	}
	select {
	case s.slots <- struct{}{}:
		return true
	default:
		f.overloaded.Add(1)
		s.log.Warn("request dropped: too many are in flight", "limit", s.cfg.MaxRequests)
		return false
	}
}

// isAllowedClient reports whether Config.Clients allows requests from the address a.
func (s *Server) isAllowedClient(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	if s.cfg.Clients == nil {
		return a.IsLoopback() || a.IsPrivate() || a.IsLinkLocalUnicast()
	}
	return slices.ContainsFunc(s.cfg.Clients, func(p netip.Prefix) bool { return p.Contains(a) })
}

// isNonBlocking reports whether the store can execute the request d from memory, without blocking.
func (s *Server) isNonBlocking(d *datagram) bool {
	return s.store.IsNonBlocking([...]store.Op{store.Add, store.Get, store.Remove}[d.command()])
}

// execute runs the request d on the store, and sends the response if d is a GET. It then recycles d and releases the
// semaphore that limits the requests in flight.
func (s *Server) execute(ctx context.Context, c *net.UDPConn, client *access.Client, d *datagram) {
	command := d.command()
	value, err := s.callStore(ctx, client, d)
	status := wire.OK
	if err != nil && !errors.As(err, &status) {
		status = wire.Disconnected
		if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
			s.log.Warn("store failed", "command", command.String(), "error", err)
		}
	}
	if len(value) > maxValue {
		value, status = nil, wire.DataRange // stored through another protocol, and too large for stunnel
	}
	s.count(d, command, status)
	if command == get {
		// Ignore send errors: without a response, stunnel falls back to a full handshake.
		_, _ = c.WriteToUDPAddrPort(d.response(status == wire.OK, value), d.from)
	}
	poison.Bytes(d.bytes[:])
	s.pool.Put(d)
	<-s.slots
}

// callStore checks the request d against the access rules, and executes it. Only a GET returns a value.
func (s *Server) callStore(ctx context.Context, client *access.Client, d *datagram) (value []byte, err error) {
	mode := access.Write
	if d.command() == get {
		mode = access.Read
	}
	ctx = access.WithClients(ctx, client)
	rights, err := client.Rights(ctx)
	switch {
	case err != nil:
		return nil, err
	case rights.Sessions(mode) != nil:
		return nil, wire.NotOK
	case d.command() == add:
		return nil, s.cfg.Store.Add(ctx, d.key(), d.value(), d.timeout())
	case d.command() == get:
		return s.cfg.Store.Get(ctx, d.key())
	}
	return nil, s.cfg.Store.Remove(ctx, d.key())
}

// Shutdown stops reading requests and waits for the requests in flight to finish. If ctx is done first, Shutdown
// cancels those requests and returns ctx's error.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.stopped = true
	for c := range s.conns {
		c.SetReadDeadline(time.Unix(1, 0))
	}
	s.mu.Unlock()
	done := make(chan struct{})
	go func() {
		s.serving.Wait()
		s.log.Close("requests dropped")
		close(done)
	}()
	select {
	case <-done:
		s.cancel()
		return nil
	case <-ctx.Done():
		s.cancel()
		return ctx.Err()
	}
}

// Close stops reading requests, cancels the requests in flight, and waits for them to return. It may be called more
// than once, and after Shutdown.
func (s *Server) Close() error {
	s.cancel()
	return s.Shutdown(context.Background())
}
