package frontend

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/app/daemon"
	"github.com/distcache/distcache/internal/app/metrics"
	"github.com/distcache/distcache/internal/core/serve"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/sessiond"
	"github.com/distcache/distcache/wire/store"
)

// Servers are a daemon's servers for clients, one for each protocol. Make one with [New]. The methods are called in the
// order in which they stand here, by one goroutine; Shutdown also after a failure of those before.
type Servers struct {
	// Distcache serves distcache's own protocol, whether or not there is a -listen. It is nil until Open.
	Distcache *server.Server

	opts    *Options
	service *daemon.Service
	sockets []*net.UDPConn // of -sessiond

	memcached *memcache.Server // nil without -memcached
	redis     *resp.Server     // nil without -redis
	sessiond  *sessiond.Server // nil without -sessiond
}

// New makes Servers that are not there yet.
func New(opts *Options, service *daemon.Service) *Servers {
	return &Servers{opts: opts, service: service}
}

// Listen opens the sockets that the flags about other protocols name.
func (s *Servers) Listen(ctx context.Context, log *slog.Logger) error {
	if err := s.service.ListenClients(ctx, "clients of memcached", "-memcached", s.opts.memcached); err != nil {
		return err
	}
	if err := s.service.ListenClients(ctx, "clients of Redis", "-redis", s.opts.redis); err != nil {
		return err
	}
	for _, at := range s.opts.sessiond {
		c, err := new(net.ListenConfig).ListenPacket(ctx, "udp", net.JoinHostPort(at.Host(), fmt.Sprint(at.Port())))
		if err != nil {
			return config.ExplainListen(fmt.Errorf("-sessiond %s: %w", formatUDP(at), err), "")
		}
		s.sockets = append(s.sockets, c.(*net.UDPConn))
		log.Info("listening for stunnel", "address", c.LocalAddr().String())
	}
	return nil
}

// Limits bound what clients may take up; see the fields. The zero value of each means its default.
type Limits = serve.Limits

// A Config is what Open builds the servers from.
type Config struct {
	Store      store.Records
	Logger     *slog.Logger
	Registry   prometheus.Registerer // takes the servers' metrics
	MinTimeout time.Duration         // see server.Config
	// PrivateRecords keeps clients of distcache's own protocol from internal records. The other protocols always do.
	PrivateRecords bool
	// Limits are for all servers together as far as they are about the process's files and memory.
	Limits
}

// Open makes the servers.
func (s *Servers) Open(cfg Config) (err error) {
	o := s.opts
	limits := divideLimits(cfg.Limits, 1+min(1, len(o.memcached))+min(1, len(o.redis)))
	s.Distcache, err = server.New(server.Config{
		Store: cfg.Store, Logger: cfg.Logger, Observe: metrics.NewLatency(cfg.Registry).Observe,
		MinTimeout: cfg.MinTimeout, AllowClear: o.allowFlush, PrivateRecords: cfg.PrivateRecords, Limits: limits,
	})
	if err != nil {
		return err
	}
	memory := serve.NewBudget(cfg.Limits)
	serve.SetBudget(s.Distcache.Server, memory)
	metrics.AddServer(cfg.Registry, s.Distcache.Stats)
	if !o.Given() {
		return nil
	}
	if len(o.memcached) > 0 {
		s.memcached, err = memcache.New(memcache.Config{
			Store: cfg.Store, Logger: cfg.Logger.With("protocol", "memcached"),
			Observe:    metrics.Observe[memcache.Command](cfg.Registry, "memcached"),
			AllowFlush: o.allowFlush, MaxValue: min(o.maxValue, wire.MaxValue), Limits: limits,
		})
	}
	if err == nil && len(o.redis) > 0 {
		s.redis, err = resp.New(resp.Config{
			Store: cfg.Store, Logger: cfg.Logger.With("protocol", "redis"),
			Observe: metrics.Observe[string](cfg.Registry, "redis"), Password: o.password,
			AllowFlush: o.allowFlush, MaxValue: o.maxValue, Limits: limits,
		})
	}
	if err == nil && len(o.sessiond) > 0 {
		s.sessiond, err = sessiond.New(sessiond.Config{
			Store: cfg.Store, Logger: cfg.Logger.With("protocol", "sessiond"),
			Observe:     metrics.Observe[string](cfg.Registry, "sessiond"),
			AllowRemove: o.allowRemove, RequestTimeout: limits.RequestTimeout,
		})
	}
	if err != nil {
		return err
	}
	if s.memcached != nil {
		serve.SetBudget(s.memcached.Server, memory)
	}
	if s.redis != nil {
		serve.SetBudget(s.redis.Server, memory)
	}
	cfg.Registry.MustRegister(metrics.Collector(s.collect))
	return nil
}

// shared divides among n servers what one alone could take up.
func divideLimits(l Limits, n int) Limits {
	l.MaxUntaken /= n
	l.MaxHeld /= n
	if l.MaxConns == 0 {
		l.MaxConns = serve.MaxConns(n)
	}
	return l
}

// Serve lets clients in. needed is for daemon.Service.ServeClients.
func (s *Servers) Serve(keepRunning bool) {
	by := map[string]func(net.Listener) error{"-listen": s.Distcache.Serve}
	if s.memcached != nil {
		by["-memcached"] = s.memcached.Serve
	}
	if s.redis != nil {
		by["-redis"] = s.redis.Serve
	}
	s.service.ServeClients(by, keepRunning || len(s.sockets) > 0)
	for _, c := range s.sockets {
		s.service.ServePackets(c, func() error { return s.sessiond.Serve(c) })
	}
}

// Announce has the proxies send their next requests to another server, and returns when they do, or ctx is done.
func (s *Servers) Announce(ctx context.Context) { s.Distcache.Announce(ctx) }

// A stopper is one of the servers.
type stopper interface {
	Shutdown(context.Context) error
	Close() error
}

// Shutdown has all servers answer what they were asked until ctx is done, and closes them. The listeners are closed
// before: see daemon.Service.CloseClients. The store may be closed after.
func (s *Servers) Shutdown(ctx context.Context) error {
	var all []stopper
	if s.Distcache != nil {
		all = append(all, s.Distcache)
	}
	if s.memcached != nil {
		all = append(all, s.memcached)
	}
	if s.redis != nil {
		all = append(all, s.redis)
	}
	if s.sessiond != nil {
		all = append(all, s.sessiond)
	}
	errs := make([]error, len(all))
	var wg sync.WaitGroup
	for i, one := range all {
		wg.Go(func() {
			errs[i] = one.Shutdown(ctx)
			one.Close()
		})
	}
	wg.Wait()
	for _, c := range s.sockets {
		c.Close() // one that was never served
	}
	return errors.Join(errs...)
}
