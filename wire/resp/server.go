package resp

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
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
	// Observe, if not nil, is told of each command that was for the store: its name in lower case, what came of it, and
	// the time from its arrival, but for what it waited for something to take. Those within a transaction or a script
	// share its time. It is called on the serving goroutines, many at a time, and must be quick.
	Observe func(command string, status wire.Status, took time.Duration)
	// Password is what a client has to give with AUTH or HELLO before anything else, as the user "default" or without a
	// name. Default: none is asked for.
	Password string
	// AllowFlush lets clients delete all records, with FLUSHALL and FLUSHDB.
	AllowFlush bool
	// MaxValue is the most bytes of a value. Default, and most: wire.MaxLongValue.
	MaxValue int
	// Limits bound what clients may take up. A command past them is answered with an error.
	Limits
}

const (
	maxCommand      = 4 << 20   // bytes of a command with all its arguments
	maxReply        = 32 << 20  // bytes of an answer
	unchargedReply  = 64 << 10  // bytes of one for which no room is taken
	maxScriptMemory = 512 << 20 // bytes that one script may allocate, if the budget has that many
	keyCost         = 200       // bytes of memory that it takes to carry out a command, for each key
)

// A Server serves one store on any number of listeners and connections. Make one with [New]. All its methods may be
// called at once.
type Server struct {
	*serve.Server
	cfg           Config
	engine        *keyspace.Engine
	table         map[string]*command
	scripts       *scripts
	started       time.Time
	statsBaseline atomic.Pointer[Stats] // what INFO does not count, since CONFIG RESETSTAT
	errors        errorCounter
	maxMemory     atomic.Int64 // what clients have set as maxmemory, or 0
	clients       clientRegistry
	users         *users
	minReplicas   atomic.Int64 // the same as min-replicas-to-write
	encodings     encodings
	waiters       waiters // for something to take
}

// New makes a server. It fails when the configuration makes no sense, and starts nothing.
func New(cfg Config) (*Server, error) {
	cfg.MaxValue = cmp.Or(cfg.MaxValue, wire.MaxLongValue)
	switch {
	case cfg.Store == nil:
		return nil, errors.New("resp: no store given")
	case cfg.MaxValue < 0 || cfg.MaxValue > wire.MaxLongValue:
		return nil, fmt.Errorf("resp: MaxValue is not from 1 to %d: %d", wire.MaxLongValue, cfg.MaxValue)
	}
	s := &Server{cfg: cfg, table: newCommandTable(), encodings: newEncodings(), started: time.Now(),
		users: newUsers(cfg.Password)}
	_, async := cfg.Store.(store.AsyncStore)
	var err error
	s.Server, err = serve.New(serve.Config{
		Open:       func(c *serve.Conn) serve.Session { return s.newSession(c) },
		MaxMessage: maxCommand + maxInline,
		Ordered:    true,
		Inline:     async,
		Logger:     cfg.Logger,
		Limits:     cfg.Limits,
	})
	if err != nil {
		return nil, fmt.Errorf("resp: %w", err)
	}
	serve.SetBudget(s.Server, serve.NewBudget(s.Limits()))
	s.scripts = newScripts(2 * maxScriptMemory)
	s.engine = keyspace.New(cfg.Store, s.Limits().MaxUntaken, s.RateLimited("store errors"))
	return s, nil
}
