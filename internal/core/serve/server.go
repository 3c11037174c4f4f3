package serve

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/budget"
	"github.com/distcache/distcache/internal/base/fair"
	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/base/rawconn"
)

// ErrClosed is what Serve and ServeConn return when the server was shut down before they were called.
var ErrClosed error = closedError{}

type closedError struct{}

func (closedError) Error() string { return "server: closed" }

// Is makes ErrClosed match net.ErrClosed, for callers that know only sockets.
func (closedError) Is(target error) bool { return target == net.ErrClosed }

// ErrMaxConns is what ServeConn returns when the server has Limits.MaxConns connections already.
var ErrMaxConns = errors.New("server: too many connections are open")

// shutdownReadTime is how long connections are still read once Shutdown has begun: requests that have arrived by then are
// answered.
const shutdownReadTime = 10 * time.Millisecond

// A Config is what [New] builds a server from. MaxMessage is required, and Open unless all connections come by
// ServeSession.
type Config struct {
	// Open makes the session for a new connection.
	Open func(*Conn) Session
	// MaxMessage is the most bytes of one request on the wire.
	MaxMessage int
	// Ordered makes the answers on a connection go out in the order of the requests.
	Ordered bool
	// Inline makes the goroutine that begins a request carry it out, rather than a worker: Request.Do must not wait.
	Inline bool
	// Logger hears of bad connections and refused requests. Default: no log.
	Logger *slog.Logger
	Limits
}

// A Server serves one protocol on any number of listeners and connections. Make one with [New]. All methods may be
// called at the same time.
type Server struct {
	cfg      Config
	workers  workers
	counters counters
	budget   *budget.Budget // nil: the Limits are the only bounds

	badPeerLog, overloadLog *ratelog.Logger
	limitedLogs             []limitedLog

	stopping atomic.Bool
	stopAt   time.Time     // when connections are no longer read; set before stopping is
	stopped  chan struct{} // closed when stopping is set

	mu          sync.Mutex
	listeners   map[net.Listener]struct{}
	conns       map[*Conn]struct{}
	handshaking fair.Conns[*Conn] // those of conns whose TLS handshake is under way
	wg          sync.WaitGroup    // for the connections
}

// New makes a server. It starts nothing. It fails when a limit makes no sense.
func New(cfg Config) (*Server, error) {
	var err error
	if cfg.Limits, err = cfg.withDefaults(); err != nil {
		return nil, err
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	s := &Server{
		cfg:       cfg,
		stopped:   make(chan struct{}),
		listeners: make(map[net.Listener]struct{}),
		conns:     make(map[*Conn]struct{}),
	}
	s.badPeerLog = s.RateLimited("connections closed")
	s.overloadLog = s.RateLimited("connections or requests refused")
	return s, nil
}

// Limits are the server's limits, with the defaults where none were given.
func (s *Server) Limits() Limits { return s.cfg.Limits }

// limited is a rate-limited log, with the message for the lines that were left out in the end.
type limitedLog struct {
	*ratelog.Logger
	msg string
}

// RateLimited makes a log for what clients can cause. When the server is closed, a line with msg counts the lines that
// were left out. RateLimited is called before the server serves.
func (s *Server) RateLimited(msg string) *ratelog.Logger {
	l := limitedLog{ratelog.New(s.cfg.Logger), msg}
	s.limitedLogs = append(s.limitedLogs, l)
	return l.Logger
}

// Serve accepts connections from l and serves them until the server is closed, which closes l, or until l ends with
// io.EOF. Then it returns nil. It sits out errors of l that may pass, such as running out of file descriptors; any
// other error ends it. Several listeners may be served at the same time.
func (s *Server) Serve(l net.Listener) error {
	rawconn.RefuseDescriptors(l)
	ended := make(chan error, 1)
	s.mu.Lock()
	if s.stopping.Load() {
		s.mu.Unlock()
		l.Close()
		return ErrClosed
	}
	s.listeners[l] = struct{}{}
	s.workers.run(&acceptor{s: s, l: l, result: ended})
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		delete(s.listeners, l)
		s.mu.Unlock()
		l.Close()
	}()

	return <-ended
}

// ServeConn serves one connection until it ends, and closes it. The error is ErrClosed or ErrMaxConns if the connection
// was not served. Otherwise it is nil: what goes wrong on a connection is logged.
func (s *Server) ServeConn(nc net.Conn) error { return s.ServeSession(nc, s.cfg.Open) }

// ServeSession is ServeConn with a session that open makes: for a connection of which more is known than a Conn tells.
func (s *Server) ServeSession(nc net.Conn, open func(*Conn) Session) error {
	c := s.newConn(nc, open)
	switch {
	case c != nil:
		c.run()
		return nil
	case s.stopping.Load():
		return ErrClosed
	}
	return ErrMaxConns
}

// newConn registers a connection, or closes it and returns nil.
func (s *Server) newConn(nc net.Conn, open func(*Conn) Session) *Conn {
	s.mu.Lock()
	if s.stopping.Load() {
		s.mu.Unlock()
		nc.Close()
		return nil
	}
	_, secure := nc.(handshaker)
	if len(s.conns) >= s.cfg.MaxConns || secure && s.handshaking.Len() >= s.cfg.maxHandshakes() {
		s.evictHandshake()
	}
	if len(s.conns) >= s.cfg.MaxConns {
		s.mu.Unlock()
		s.counters.refused.Add(1)
		s.overloadLog.Warn("connection refused: too many are open", "remote", remoteName(nc), "limit", s.cfg.MaxConns)
		nc.Close()
		return nil
	}
	c := &Conn{s: s, nc: rawconn.Wrap(nc), closed: make(chan struct{})}
	c.progress.L = &c.mu
	c.writer.Init(c.nc, s.cfg.WriteTimeout, &c.mu, outputSource{c})
	c.session = open(c)
	s.conns[c] = struct{}{}
	if secure {
		s.handshaking.Add(c, nc.RemoteAddr())
	}
	s.wg.Add(1)
	s.mu.Unlock()
	s.counters.accepted.Add(1)
	s.counters.connections.Add(1)
	return c
}

// evictHandshake closes a connection whose handshake is under way, if there is one. Called with mu held.
func (s *Server) evictHandshake() {
	if c, ok := s.handshaking.Take(); ok {
		delete(s.conns, c)
		fair.CloseAbruptly(c.nc)
	}
}

// greeted notes that a connection's handshake is over.
func (s *Server) handshakeDone(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.handshaking.Remove(c)
}

// ended removes a connection that has ended.
func (s *Server) removeConn(c *Conn) {
	s.mu.Lock()
	delete(s.conns, c)
	s.mu.Unlock()
	close(c.closed)
	if e, ok := c.session.(Ender); ok {
		e.Ended()
	}
	s.counters.connections.Add(-1)
	s.wg.Done()
}

// Shutdown stops the server without dropping a request: it closes the listeners, answers the requests that have
// arrived, closes the connections, and returns when all workers are done. When ctx ends before, Shutdown closes
// everything at once and returns ctx's error, without waiting for the requests.
func (s *Server) Shutdown(ctx context.Context) error {
	s.stop(time.Now().Add(shutdownReadTime))
	done := make(chan struct{})
	go func() {
		s.wait()
		close(done)
	}()
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		s.abort()
		return ctx.Err()
	}
}

// Close closes the listeners and the connections at once, ends the contexts of the requests under way, and waits for
// the workers that carry them out. It may be called more than once, also after or during Shutdown.
func (s *Server) Close() error {
	s.stop(time.Now())
	s.abort()
	s.wait()
	return nil
}

// stop ends accepting at once, and reading at the given time.
func (s *Server) stop(readUntil time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopping.Load() {
		return
	}
	s.stopAt = readUntil
	s.stopping.Store(true)
	close(s.stopped)
	for l := range s.listeners {
		l.Close()
	}
	for c := range s.conns {
		c.nc.SetReadDeadline(readUntil)
	}
}

// abort closes all connections and ends the contexts of their requests.
func (s *Server) abort() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.conns {
		c.abort()
	}
}

// wait waits until the connections have ended, and all goroutines with them.
func (s *Server) wait() {
	s.wg.Wait()
	s.workers.close()
	s.workers.wg.Wait()
	for _, l := range s.limitedLogs {
		l.Close(l.msg)
	}
}

// remote names a connection's peer for the log. Peers on unix sockets have no name of their own.
func remoteName(nc net.Conn) string {
	if a := nc.RemoteAddr(); a != nil && a.String() != "" && a.String() != "@" {
		return a.String()
	}
	if a := nc.LocalAddr(); a != nil {
		return "a peer on " + a.String()
	}
	return "unknown"
}
