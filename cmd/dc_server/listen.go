package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/tls/tlsconf"
	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// listen opens all listeners and serves none.
func (s *service) listen(ctx context.Context) error {
	if err := s.opts.loadCerts(s.log); err != nil {
		return err
	}
	s.opts.Waiting = s.process.Buffers()
	if !s.opts.memory {
		if err := cmp.Or(s.opts.checkDataDir(), s.opts.checkNewStoreAllowed()); err != nil {
			return err
		}
		if err := s.opts.awaitHost(ctx, net.DefaultResolver.LookupHost, s.log); err != nil {
			return err
		}
	}
	if err := s.ListenClients(ctx, "clients", "-listen", s.opts.listen); err != nil {
		return err
	}
	if err := s.clients.Listen(ctx, s.log); err != nil {
		return err
	}
	if !s.opts.memory {
		if err := s.process.OwnDirectory(s.opts.Dir); err != nil {
			return withDataDirHint(fmt.Errorf("data directory: %w", err))
		}
	}
	// Whoever can connect to these can change the cluster.
	return s.ListenAdmins(ctx, "dc_admin", s.opts.admin, s.adminListenError)
}

// certify reads the certificates and gives the addresses what they need.
func (o *options) loadCerts(log *slog.Logger) error {
	if err := o.tls.Load(o.daemon.User(), log); err != nil {
		return err
	}
	if o.tls.Given() && o.Peer != "" {
		if err := (tlsconf.Nodes{Source: o.tls.Source()}).Check(o.Name); err != nil {
			return config.UnusableFile("-certs", err)
		}
	}
	config.WarnPlain(log, "-listen", o.listen)
	return cmp.Or(
		o.tls.ConfigureListeners("-listen", o.listen, true, tlsconf.Client, tlsconf.Node, tlsconf.Admin),
		o.front.LoadCredentials(o.tls, o.daemon.User(), log),
		o.tls.ConfigureListeners("-admin", o.admin, false, tlsconf.Admin, tlsconf.Node, tlsconf.Monitor))
}

// lookupRetryInterval is the time between two attempts to find the address of a name.
const lookupRetryInterval = 500 * time.Millisecond

// awaitHost waits until the host in -peer has an address. A container's own name may get one only some time after the
// container has started.
func (o *options) awaitHost(ctx context.Context, lookup lookupFunc, log *slog.Logger) error {
	host, _, err := net.SplitHostPort(o.Peer)
	if err != nil || host == "" {
		return nil // raftstore.Open reports what is wrong with the address
	}
	for warned := false; ; warned = true {
		addresses, err := lookup(ctx, host)
		if err == nil {
			o.avoidLoopback(ctx, addresses, lookup, log)
			return nil
		}
		if !warned {
			log.Warn("waiting for this node's own name, in -peer, to have an address; \"-peer :PORT -advertise "+
				"HOST:PORT\" needs none", "peer", o.Peer, "error", err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(lookupRetryInterval):
		}
	}
}

// adminListenError is config.CannotListen for an admin address. If the socket in the data directory is in use, so is the
// directory; if this user may not make the socket, the user may not use the directory either. So these errors speak
// of the directory.
func (s *service) adminListenError(at wire.Address, err error) error {
	if !s.opts.memory && at.Path() != "" && filepath.Dir(filepath.Clean(at.Path())) == filepath.Clean(s.opts.Dir) {
		switch {
		case errors.Is(err, syscall.EADDRINUSE):
			return fmt.Errorf("%w: %s", raftstore.ErrInUse, s.opts.Dir)
		case errors.Is(err, os.ErrPermission):
			return withDataDirHint(fmt.Errorf("data directory: %s: %w", s.opts.Dir, os.ErrPermission))
		}
	}
	return config.CannotListen("-admin", at, err)
}

// rejectConnections closes all connections that arrive until stop is called. It is for the time before the store is open:
// clients then go on without a session, or ask another node, and don't wait.
func rejectConnections(l net.Listener) (stop func()) {
	d, ok := l.(interface{ SetDeadline(time.Time) error })
	if !ok {
		return func() {}
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			c.Close()
		}
	}()
	return func() {
		_ = d.SetDeadline(time.Unix(1, 0))
		<-done
		_ = d.SetDeadline(time.Time{})
	}
}
