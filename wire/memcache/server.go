package memcache

import (
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/distcache/distcache/internal/core/keyspace"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// ErrClosed is what Serve and ServeConn return when the server has been shut down before they were called.
var ErrClosed = serve.ErrClosed

// ErrMaxConns is what ServeConn returns when the server has Limits.MaxConns connections already.
var ErrMaxConns = serve.ErrMaxConns

// Limits bound what clients may take up; package wire/server has the fields. The zero value of each means its default.
type Limits = serve.Limits

// A Config is what [New] builds a server from. Only Store is required; elsewhere the zero value means the default.
type Config struct {
	// Store answers the requests. Closing it is up to the caller, after the server is closed.
	Store store.Records
	// Logger hears of bad connections, failing stores and refused work. Default: nobody does.
	Logger *slog.Logger
	// Observe, if not nil, is told of each command that was for the store: which, what came of it, and the time from
	// its arrival. It is called on the serving goroutines, many at a time, and must be quick.
	Observe func(c Command, status wire.Status, took time.Duration)
	// AllowFlush lets clients delete all records, with flush_all.
	AllowFlush bool
	// MaxValue is the most bytes of a value. Default, and most: wire.MaxValue.
	MaxValue int
	// Limits bound what clients may take up. A request past them is answered "SERVER_ERROR temporary failure", or with
	// the binary protocol's status for that.
	Limits
}

// A Server serves one store on any number of listeners and connections. Make one with [New]. All its methods may be
// called at once.
type Server struct {
	*serve.Server
	cfg      Config
	engine   *keyspace.Engine
	started  time.Time
	counters commandCounters
}

// New makes a server. It fails when the configuration makes no sense, and starts nothing.
func New(cfg Config) (*Server, error) {
	if cfg.MaxValue == 0 {
		cfg.MaxValue = wire.MaxValue
	}
	switch {
	case cfg.Store == nil:
		return nil, errors.New("memcache: no store given")
	case cfg.MaxValue < 0 || cfg.MaxValue > wire.MaxValue:
		return nil, fmt.Errorf("memcache: MaxValue is not from 1 to %d: %d", wire.MaxValue, cfg.MaxValue)
	}
	s := &Server{cfg: cfg, started: time.Now()}
	_, async := cfg.Store.(store.AsyncStore)
	var err error
	s.Server, err = serve.New(serve.Config{
		Open:       func(c *serve.Conn) serve.Session { return &session{server: s, conn: c} },
		MaxMessage: max(cfg.MaxValue, maxGetLine) + 2*maxLine,
		Ordered:    true,
		Inline:     async,
		Logger:     cfg.Logger,
		Limits:     cfg.Limits,
	})
	if err != nil {
		return nil, fmt.Errorf("memcache: %w", err)
	}
	serve.SetBudget(s.Server, serve.NewBudget(s.Limits()))
	s.engine = keyspace.New(cfg.Store, s.Limits().MaxUntaken, s.RateLimited("store errors"))
	return s, nil
}
