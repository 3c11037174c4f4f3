package server

import (
	"errors"
	"fmt"
	"hash/maphash"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/store"
)

// ErrClosed is what Serve and ServeConn return when the server has been shut down before they were called.
var ErrClosed = serve.ErrClosed

// ErrMaxConns is what ServeConn returns when the server has Limits.MaxConns connections already.
var ErrMaxConns = serve.ErrMaxConns

// Limits bound what clients may take up. The package comment has the fields. The zero value of each means its default.
type Limits = serve.Limits

// A Config is what [New] builds a server from. Only Store is required; elsewhere the zero value means the default.
type Config struct {
	// Store answers the requests. Closing it is up to the caller, after the server is closed. If it is a store.Records,
	// the server takes requests for shared state as well. See store.Store before you wrap one.
	Store store.Store
	// Logger hears of bad connections, failing stores and refused work. Default: nobody does.
	Logger *slog.Logger
	// Observe, if not nil, is told of each answer: what was asked, what was said, and the time from the request's
	// arrival. It is called on the serving goroutines, many at a time, and must be quick.
	Observe func(op wire.Op, status wire.Status, took time.Duration)
	// MinTimeout is the least timeout a session gets: an ADD that asks for less is given this. httpd's mod_socache_dc
	// needs it, as it asks for less than a second whatever its settings say. Default 0: clients get what they ask for.
	MinTimeout time.Duration
	// AllowClear has the server carry out CLEAR, which deletes all records. Otherwise it is answered NotOK.
	AllowClear bool
	// PrivateRecords has the server answer IDRange to requests that read or change internal records, such as ticket
	// keys, and omit them from SCAN: see store.OwnPrefix. The functions of the Redis front end can still be read.
	PrivateRecords bool
	// Limits bound what clients may take up. A request past them is answered Disconnected.
	Limits
}

// A Server serves one store on any number of listeners and connections. Make one with [New]. All its methods may be
// called at once.
type Server struct {
	*serve.Server
	cfg            Config
	rules          wire.Rules        // of requests
	nonBlocking    store.NonBlocking // the store, if it is one
	async          store.AsyncStore  // the same
	sequencer      store.Sequencer   // the same
	batcher        store.Batcher     // the same, unless it is async
	seed           maphash.Seed
	responseCounts responseCounters
	progress       atomic.Pointer[progress]
	storeErrorLog  *ratelog.Logger

	registrar store.Registrar // the store, if it is one
	keyspace  store.Keyspace  // the same
	guide     store.Guide     // the same
}

// New makes a server. It fails when the configuration makes no sense, and starts nothing.
func New(cfg Config) (*Server, error) {
	switch {
	case cfg.Store == nil:
		return nil, errors.New("server: no store given")
	case cfg.MinTimeout < 0:
		return nil, fmt.Errorf("server: MinTimeout is negative: %v", cfg.MinTimeout)
	case cfg.MinTimeout > wire.MaxTimeout:
		return nil, fmt.Errorf("server: MinTimeout is over the protocol's longest timeout of %v: %v",
			wire.MaxTimeout, cfg.MinTimeout)
	}
	s := &Server{cfg: cfg, rules: wire.Requests, seed: maphash.MakeSeed()}
	maxPayload := wire.MaxPayload
	if _, ok := cfg.Store.(store.Records); ok {
		s.rules, maxPayload = s.rules.WithState(), wire.MaxLaterPayload
		s.rules.Later = true
	}
	s.nonBlocking, _ = cfg.Store.(store.NonBlocking)
	s.async, _ = cfg.Store.(store.AsyncStore)
	s.sequencer, _ = cfg.Store.(store.Sequencer)
	if s.async == nil {
		s.batcher, _ = cfg.Store.(store.Batcher)
	}
	s.registrar, _ = cfg.Store.(store.Registrar)
	s.keyspace, _ = cfg.Store.(store.Keyspace)
	s.guide, _ = cfg.Store.(store.Guide)
	var err error
	s.Server, err = serve.New(serve.Config{
		Open:       func(c *serve.Conn) serve.Session { return &session{s: s, conn: c, current: reply{s: s}} },
		MaxMessage: wire.Size(maxPayload),
		Inline:     s.async != nil,
		Logger:     cfg.Logger,
		Limits:     cfg.Limits,
	})
	if err != nil {
		return nil, fmt.Errorf("server: %w", err)
	}
	s.storeErrorLog = s.RateLimited("store errors")
	return s, nil
}
