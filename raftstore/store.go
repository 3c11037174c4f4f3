package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/internal/base/ratelog"
	"github.com/distcache/distcache/raftstore/internal/cluster/divergence"
	"github.com/distcache/distcache/raftstore/internal/cluster/peerrpc"
	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
	"github.com/distcache/distcache/raftstore/internal/cluster/sealer"
	"github.com/distcache/distcache/raftstore/internal/consensus/peernet"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica"
	"github.com/distcache/distcache/raftstore/internal/storage/boltfile"
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
	"github.com/distcache/distcache/wire"
)

// A Store is one node: a [store.Store] that is durable, and replicated when it is a member of a cluster. Any number of
// goroutines may use it.
type Store struct {
	*storeState // programs may compare Stores
}

type storeState struct {
	cfg      Config
	log      *slog.Logger
	opened   time.Time
	dir      *datadir.Dir
	mux      *peernet.Mux // nil without a peer port
	peerPort *peerrpc.Service
	peers    *peerrpc.Peers
	others   *probe.Prober
	sealing  *sealer.Sealer
	monitor  *divergence.Monitor

	sessions      clientSessions
	registrations *rate.Limiter // of clients
	maintenanceLock
	backups atomic.Int32           // that are being written
	recent  atomic.Pointer[Recent] // nil: not known

	node atomic.Pointer[node]

	ctx    context.Context         // ends when the store can't go on, and with it what each replica does by itself
	end    context.CancelCauseFunc // says why; only the first reason counts
	wg     sync.WaitGroup
	closed sync.Once
}

// Open opens the node whose files are in cfg.Dir, or makes a new one there. It does not wait for a leader: until there
// is one, calls wait for it as long as their contexts allow. A *ConfigError is a setting that can't work; other errors
// are the group in this package, or the operating system's.
func Open(cfg Config) (*Store, error) {
	cfg = cfg.withDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if limit := boltfile.AddressSpace(); limit > 0 {
		cfg.Logger.Warn("the address space of the process is limited (ulimit -v): the node ends when its files, "+
			"which are mapped, and its memory outgrow it", "limit", bytesize.Format(limit))
	}
	dir, err := datadir.Open(cfg.Dir)
	if err != nil {
		return nil, err
	}
	own, others := cfg.splitJoinAddresses()
	if cfg.Join = others; len(own) > 0 {
		cfg.Logger.Warn("the addresses to join through have this node's own, which is left out", "address", own,
			"others", others)
	}
	s := &Store{&storeState{
		cfg:           cfg,
		dir:           dir,
		log:           cfg.Logger,
		opened:        time.Now(),
		registrations: newRegistrationLimiter(),
	}}
	s.ctx, s.end = context.WithCancelCause(context.Background())
	s.peers = peerrpc.New(cfg.Network, cfg.Security, func() serverid.ID { return s.dir.Identity().ID() })
	s.peers.Failed = s.onUnreachable
	s.others = &probe.Prober{Peers: s.peers, Rings: func() string { return s.sealing.Rings() },
		Secure: cfg.Security != nil, Timeout: cfg.timing.cluster.Hello}
	current := func() *replica.Replica { return s.node.Load().Replica }
	s.monitor = divergence.New(divergence.Options{Replica: current, Others: s.others, Logger: s.log,
		Interval: cfg.timing.replica.Clock})
	s.peerPort = peerrpc.NewService(peerrpc.Options{
		Replica: current,
		Tasks:   &s.wg,
		Member: func(ctx context.Context, from serverid.ID, op wire.Op, payload []byte) (any, error) {
			if op == peerrpc.OpCompare {
				return s.monitor.HandleRequest(from, payload)
			}
			return s.node.Load().member.HandleRequest(ctx, from, op, payload)
		},
		Logger:  cfg.Logger,
		PeerLog: ratelog.New(cfg.Logger),
	})
	if err := s.open(); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

func (s *Store) open() (err error) {
	if s.cfg.Peer != "" {
		// Requests are answered from here on, and wait for the node. A peer address that is wrong leaves no node.json
		// with what else may be wrong beside it.
		ready := make(chan struct{})
		defer close(ready)
		serve := func(nc net.Conn, from, to serverid.ID) {
			select {
			case <-ready:
				if s.node.Load() != nil {
					s.peerPort.Serve(nc, from, to)
					return
				}
			case <-s.ctx.Done():
			}
			nc.Close()
		}
		s.mux, err = peernet.Listen(s.cfg.Peer, peernet.Options{
			Network: s.cfg.Network, Security: s.cfg.Security, Logger: s.log, Serve: serve})
		if err != nil {
			return fmt.Errorf("listen for other nodes on %s: %w", s.cfg.Peer, err)
		}
	}
	if err := s.dir.Load(s.cfg.Name); err != nil {
		return err
	}
	if err := s.openSealing(); err != nil {
		return err
	}
	if id := s.dir.Identity(); id.Discard || id.Fresh() {
		// A leader may have taken a fresh node in without the node's knowing. Whatever the node does now, it does as
		// another server.
		if err := s.newIncarnation(id.Join); err != nil {
			return err
		}
	}
	if err := s.start(); err != nil {
		return err
	}
	s.wg.Go(s.watchDisk)
	s.wg.Go(s.watchDivergence)
	return nil
}

// Close stops the node and closes its files; sessions applied but not yet in the state file are written first. Requests
// that are under way are answered Disconnected: drain the listener before. It may be called twice.
func (s *Store) Close() error {
	var err error
	s.closed.Do(func() {
		s.end(ErrClosed)
		s.peerPort.Close()
		if s.mux != nil {
			err = s.mux.Close()
		}
		s.peers.Close()
		s.maintenanceMu.Lock()
		if n := s.node.Load(); n != nil {
			err = errors.Join(err, n.Close())
		}
		s.maintenanceMu.Unlock()
		s.wg.Wait()
		if s.sealing != nil {
			s.sealing.Close()
		}
		s.dir.Close()
	})
	return err
}

// Done is closed when the store can't go on: its disk failed, it has left, was removed from or has diverged from its
// cluster, or it was closed. Err says which. A store that ended by itself still has to be closed.
func (s *Store) Done() <-chan struct{} { return s.ctx.Done() }

// Err is why the store ended, nil while it has not.
func (s *Store) Err() error { return context.Cause(s.ctx) }

// Len is the number of sessions that this node has.
func (s *Store) Len() int { return s.node.Load().State.Len() }

// Expiring is the number of sessions and records that have an expiry.
func (s *Store) Expiring() int { return s.node.Load().State.Expiring() }

// Size is how many bytes the ids, keys and data have that this node has, and Config.MaxBytes.
func (s *Store) Size() (bytes, limit uint64) {
	return s.node.Load().State.Bytes(), uint64(s.cfg.MaxBytes)
}

// watchDisk has the node give up when its disk has failed.
func (s *Store) watchDisk() {
	<-s.ctx.Done()
	if n := s.node.Load(); n != nil && errors.Is(s.Err(), ErrDisk) {
		n.Abort()
	}
}

// RemoveNode takes another node, which is gone, out of the cluster. A node that is up stops serving when it finds out.
func (s *Store) RemoveNode(ctx context.Context, name string) error {
	return s.node.Load().member.Remove(ctx, name)
}

// Grant lets the node with a name join the cluster, once, within an hour. It has to be granted only if Config.Security
// is set and OpenJoins is not, and if no member has the name and no member's Cluster lists it.
func (s *Store) Grant(name string) error {
	if !serverid.ValidName(name) {
		return refuse("%q is not a node's name", name)
	}
	return s.node.Load().member.Grant(name)
}

// Transfer hands leadership to the named voter, or to any when name is empty.
func (s *Store) Transfer(ctx context.Context, name string) error {
	return s.node.Load().member.Transfer(ctx, name)
}

// Stepdown hands leadership over if this node leads others, before it stops. It returns when another node leads, or
// with ctx's error.
func (s *Store) Stepdown(ctx context.Context) error {
	return s.node.Load().member.Stepdown(ctx)
}
