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

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// ErrClosed is what Serve returns when the server has been shut down before it was called.
var ErrClosed = errors.New("sessiond: closed")

// A Config is what [New] builds a server from. Only Store is required; elsewhere the zero value means the default.
type Config struct {
	// Store answers the requests. Closing it is up to the caller, after the server is closed.
	Store store.Store
	// Logger hears of failing stores and of requests that are dropped. Default: nobody does.
	Logger *slog.Logger
	// Observe, if not nil, is told of each request that was for the store: "new", "get" or "remove", what came of it,
	// and the time since it was read. It is called on the serving goroutines, many at a time, and must be quick.
	Observe func(command string, status wire.Status, took time.Duration)
	// Clients are the networks whose requests are heard. Default: the loopback, and private and link-local addresses.
	Clients []netip.Prefix
	// AllowRemove lets clients delete sessions. stunnel does that also when its own cache is full, with sessions that
	// others may still want.
	AllowRemove bool
	// MaxWait is the longest that a request may have waited to be read, as after the process was suspended. Older ones
	// are dropped, where the system tells when they arrived, as Linux does. Default 1 s.
	MaxWait time.Duration
	// RequestTimeout is the longest that the store may take. Default 2 s.
	RequestTimeout time.Duration
	// MaxRequests is the most requests at a time. One more is dropped. Default 1024.
	MaxRequests int
}

// A Server serves one store on any number of sockets. Make one with [New]. All its methods may be called at once.
type Server struct {
	cfg         Config
	nonBlocking store.NonBlocking // the store, if it is one
	slots       chan struct{}     // one for each request under way
	pool        sync.Pool         // of *datagram
	counters    counters
	log         *ratelog.Logger

	ctx    context.Context // of the requests
	cancel context.CancelFunc

	mu      sync.Mutex
	stopped bool
	conns   map[*net.UDPConn]struct{}
	serving sync.WaitGroup
}

// New makes a server. It fails when the configuration makes no sense, and starts nothing.
func New(cfg Config) (*Server, error) {
	switch {
	case cfg.Store == nil:
		return nil, errors.New("sessiond: no store given")
	case cfg.MaxWait < 0 || cfg.RequestTimeout < 0 || cfg.MaxRequests < 0:
		return nil, fmt.Errorf("sessiond: a limit is negative: MaxWait %v, RequestTimeout %v, MaxRequests %d",
			cfg.MaxWait, cfg.RequestTimeout, cfg.MaxRequests)
	}
	cfg.MaxWait = cmp.Or(cfg.MaxWait, time.Second)
	cfg.RequestTimeout = cmp.Or(cfg.RequestTimeout, 2*time.Second)
	cfg.MaxRequests = cmp.Or(cfg.MaxRequests, 1024)
	cfg.Logger = cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler))
	s := &Server{cfg: cfg, slots: make(chan struct{}, cfg.MaxRequests), conns: make(map[*net.UDPConn]struct{}),
		log: ratelog.New(cfg.Logger)}
	s.nonBlocking, _ = cfg.Store.(store.NonBlocking)
	s.pool.New = func() any { return new(datagram) }
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s, nil
}

// Serve answers the requests that arrive at c until the server is closed. Then it returns nil. It closes c.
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
		if s.isNonBlocking(d) {
			s.execute(s.ctx, c, d)
			continue
		}
		requests.Go(func() {
			ctx, cancel := context.WithTimeout(s.ctx, s.cfg.RequestTimeout)
			defer cancel()
			s.execute(ctx, c, d)
		})
	}
}

// admit tells whether a request is to be carried out. It has a slot then.
func (s *Server) admit(d *datagram) bool {
	f := &s.counters
	switch {
	case !s.isAllowedClient(d.from.Addr()):
		f.strangers.Add(1)
		s.log.Warn("request dropped: it is from no client's network", "remote", d.from.String())
		return false
	case d.waited > s.cfg.MaxWait:
		f.late.Add(1)
		return false
	case !d.valid():
		f.broken.Add(1)
		s.log.Warn("request dropped: it is not of stunnel's protocol", "remote", d.from.String(), "bytes", d.size)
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
		s.log.Warn("request dropped: too many are under way", "limit", s.cfg.MaxRequests)
		return false
	}
}

// hears tells whether a client may have that address.
func (s *Server) isAllowedClient(a netip.Addr) bool {
	a = a.Unmap().WithZone("")
	if s.cfg.Clients == nil {
		return a.IsLoopback() || a.IsPrivate() || a.IsLinkLocalUnicast()
	}
	return slices.ContainsFunc(s.cfg.Clients, func(p netip.Prefix) bool { return p.Contains(a) })
}

// isNonBlocking tells whether the store answers the request from memory.
func (s *Server) isNonBlocking(d *datagram) bool {
	return s.nonBlocking != nil && s.nonBlocking.NonBlocking([...]store.Op{store.Add, store.Get, store.Remove}[d.command()])
}

// carryOut has the store do what a request says, and answers a GET.
func (s *Server) execute(ctx context.Context, c *net.UDPConn, d *datagram) {
	var value []byte
	var err error
	command := d.command()
	switch command {
	case add:
		err = s.cfg.Store.Add(ctx, d.key(), d.value(), d.timeout())
	case get:
		value, err = s.cfg.Store.Get(ctx, d.key())
	case remove:
		err = s.cfg.Store.Remove(ctx, d.key())
	}
	status := wire.OK
	if err != nil && !errors.As(err, &status) {
		status = wire.Disconnected
		if !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded) {
			s.log.Warn("store failed", "command", command.String(), "error", err)
		}
	}
	if len(value) > maxValue {
		value, status = nil, wire.DataRange // another front end has stored it
	}
	s.count(d, command, status)
	if command == get {
		_, _ = c.WriteToUDPAddrPort(d.response(status == wire.OK, value), d.from) // who has lost it does a full handshake
	}
	s.pool.Put(d)
	<-s.slots
}

// Shutdown stops reading, and returns when the requests under way have ended. When ctx ends before, Shutdown ends them
// and returns ctx's error.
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

// Close stops reading, ends the requests under way and waits for them. It may be called more than once, also after
// Shutdown.
func (s *Server) Close() error {
	s.cancel()
	return s.Shutdown(context.Background())
}
