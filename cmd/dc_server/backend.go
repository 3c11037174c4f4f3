package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/distcache/distcache/internal/app/admin"
	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/app/metrics"
	"github.com/distcache/distcache/internal/app/metrics/node"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire/store"
)

// A backend is the store behind the listener, with what the daemon needs besides.
type backend struct {
	store       store.Records
	node        admin.Node
	done        <-chan struct{}             // closed when the store can't go on; nil if that can't happen
	err         func() error                // why done is closed
	ready       func(context.Context) error // why clients are not answered
	stepdown    func(context.Context) error // hands leadership to another node
	close       func() error
	reload      func() error                // reads the seal key again; nil without one
	register    func(prometheus.Registerer) // registers the store's metrics
	setRecent   func(*raftstore.Recent)     // is told how busy the daemon is
	dropped     func() (expired, evicted uint64)
	beforeLeave func() // sends clients elsewhere, before the node leaves its cluster
}

func openBackend(opts *options, log *slog.Logger) (*backend, error) {
	if opts.memory {
		log.Info("sessions are kept in memory only", "limit", opts.Sessions)
		return openMemory(opts), nil
	}
	log.Info("sessions are kept on disk", "data", opts.Dir, "limit", opts.Sessions)
	return openDurable(opts, log)
}

func openMemory(opts *options) *backend {
	store := store.NewMemory(int(opts.Sessions))
	var recent atomic.Pointer[raftstore.Recent]
	return &backend{
		store: store,
		node: admin.Memory{Name: opts.Name, Limit: opts.Sessions, Sessions: store.Len,
			Version: config.Release(), Started: time.Now(), Recent: recent.Load,
			Records: store},
		ready:     func(context.Context) error { return nil },
		stepdown:  func(context.Context) error { return nil },
		close:     store.Close,
		register:  func(reg prometheus.Registerer) { metrics.AddSessions(reg, store, opts.Sessions) },
		setRecent: recent.Store,
		dropped:   store.Dropped,
	}
}

// A durableNode is a store as dc_admin's user sees it: its errors say what to do about them.
type durableNode struct {
	*raftstore.Store
	back *backend
}

func (n durableNode) Leave(ctx context.Context) error { return n.Store.Leave(ctx, n.back.beforeLeave) }

func (n durableNode) Join(ctx context.Context, peers []string, discard bool) error {
	err := n.Store.Join(ctx, peers, discard)
	switch {
	case errors.Is(err, raftstore.ErrOwnSessions):
		return config.Hint(err, "-discard says that they may go.")
	case errors.Is(err, raftstore.ErrNoPeerPort):
		return config.Hint(err, "Start it with -peer HOST:PORT.")
	}
	return err
}

func openDurable(opts *options, log *slog.Logger) (*backend, error) {
	if info, err := os.Stat(opts.Dir); err == nil && info.Mode().Perm()&0o077 != 0 {
		log.Warn("the data directory holds secrets, and not only its owner has access: it should have mode 700",
			"data", opts.Dir, "mode", fmt.Sprintf("%o", info.Mode().Perm()))
	}
	if err := opts.checkSeal(); err != nil {
		return nil, err
	}
	if b := opts.detectNewStore(); b != nil {
		if b.previous != "" && config.StateDir() != "" {
			log.Warn("this node begins with a new, empty store, and there was one before", "data", b.dir, "before",
				b.previous)
		} else {
			log.Info("this node begins with a new, empty store", "data", b.dir)
		}
	}
	cfg := opts.storeConfig()
	cfg.Logger = log
	store, err := raftstore.Open(cfg)
	var network *net.OpError
	switch {
	case errors.As(err, &network) && network.Op == "listen":
		return nil, config.ExplainListen(fmt.Errorf("-peer: %w", err), "")
	case errors.Is(err, os.ErrPermission):
		return nil, withDataDirHint(err)
	case err != nil:
		return nil, opts.explain(err)
	}
	if err := opts.saveStoreLocation(); err != nil {
		log.Debug("the data directory was not noted", "error", err)
	}
	back := &backend{
		store:    store,
		done:     store.Done(),
		err:      store.Err,
		ready:    store.CheckReady,
		stepdown: store.Stepdown,
		close:    store.Close,
		reload:   store.ReloadSeal,
		register: func(reg prometheus.Registerer) {
			metrics.AddSessions(reg, store, opts.Sessions)
			node.Add(reg, store)
		},
		setRecent: store.SetRecent,
		dropped:   store.Dropped,
	}
	back.node = durableNode{store, back}
	return back, nil
}

// withDataDirHint adds advice to an error about a data directory that this user can't use.
func withDataDirHint(err error) error {
	if errors.Is(err, os.ErrPermission) {
		return config.Hint(err, "This user must be able to write to the data directory, -data.")
	}
	return err
}
