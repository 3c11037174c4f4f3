package daemon

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"runtime/debug"
	"sync"
	"sync/atomic"

	"github.com/distcache/distcache/cmd/internal/config"
	"github.com/distcache/distcache/cmd/internal/healthz"
	"github.com/distcache/distcache/wire"
)

// A Service manages a daemon's client and admin listeners. A single goroutine must call its methods in this order: the
// Listen methods, the Serve methods, Wait, CloseClients, CloseAll. Call the last two even after a failure.
type Service struct {
	process *Process
	clients []clientListener
	admins  []net.Listener
	sockets []*adminSocket // sockets describes the admin listeners that have a file.
	// The channel named failed makes Service.Wait return. It receives a listener's error, or nil when no more clients
	// can connect.
	failed   chan error
	stopping atomic.Bool
	// The field watch is the context of the goroutines that Service.Watch starts. Service.CloseAll cancels it.
	watch    context.Context
	endWatch context.CancelFunc
	wg       sync.WaitGroup
}

// A clientListener is a listener for clients, together with the flag and the address that configured it.
type clientListener struct {
	net.Listener
	flag string
	at   wire.Address
	tls  *tls.Config // tls, if not nil, adds TLS to the connections of an inherited socket.
}

// forServing returns the listener from which a server accepts the connections.
func (l clientListener) forServing() net.Listener {
	if l.tls == nil {
		return l.Listener
	}
	return tls.NewListener(l.Listener, l.tls)
}

// NewService returns a Service with no listeners.
func NewService(p *Process) *Service {
	s := &Service{process: p, failed: make(chan error, 1)}
	s.watch, s.endWatch = context.WithCancel(context.Background())
	return s
}

// ListenClients opens a client listener on each address, and logs "listening for" followed by the given description of
// the clients. The parameter flag names the flag that supplied the addresses, such as "-listen".
func (s *Service) ListenClients(ctx context.Context, who, flag string, addresses []wire.Address) error {
	return s.ListenClientsWithTLS(ctx, who, flag, addresses, nil)
}

// ListenClientsWithTLS is like [Service.ListenClients], but the FD: addresses serve TLS with the configuration
// inherited, unless that is nil.
func (s *Service) ListenClientsWithTLS(ctx context.Context, who, flag string, addresses []wire.Address,
	inherited *tls.Config) error {
	for _, at := range addresses {
		l, err := s.process.Listen(ctx, at)
		if err != nil {
			return config.CannotListen(flag, at, err)
		}
		s.process.Log.Info("listening for "+who, "address", l.Addr().String())
		listener := clientListener{Listener: l, flag: flag, at: at}
		switch {
		case at.Network() != "fd":
		case inherited != nil:
			listener.tls = inherited
		default:
			warnIfExposed(s.process.Log, flag, l.Addr())
		}
		s.clients = append(s.clients, listener)
	}
	return nil
}

// ListenUDP opens a UDP socket on the host and port of at. The caller must close it.
func (s *Service) ListenUDP(ctx context.Context, at wire.Address) (*net.UDPConn, error) {
	at, err := s.process.resolve(ctx, at)
	if err != nil {
		return nil, err
	}
	c, err := new(net.ListenConfig).ListenPacket(ctx, "udp", net.JoinHostPort(at.Host(), fmt.Sprint(at.Port())))
	if err != nil {
		return nil, err
	}
	return c.(*net.UDPConn), nil
}

// ListenAdmins opens an admin listener on each address, and logs "listening for" followed by the given description of
// the clients. If listening fails, it passes the error to the callback, which can add advice.
func (s *Service) ListenAdmins(ctx context.Context, who string, addresses []wire.Address,
	explain func(wire.Address, error) error) error {
	for _, at := range addresses {
		l, err := s.process.ListenPrivate(ctx, at)
		if err != nil {
			return explain(at, err)
		}
		s.admins = append(s.admins, l)
		if socket := newAdminSocket(at); socket != nil {
			s.sockets = append(s.sockets, socket)
		}
		s.process.Log.Info("listening for "+who, "address", l.Addr().String())
	}
	return nil
}

// Listeners returns all client and admin listeners.
func (s *Service) Listeners() []net.Listener {
	var all []net.Listener
	for _, l := range s.clients {
		all = append(all, l.Listener)
	}
	return append(all, s.admins...)
}

// ClientListeners yields each client listener with its configured address.
func (s *Service) ClientListeners(yield func(net.Listener, wire.Address) bool) {
	for _, l := range s.clients {
		if !yield(l.Listener, l.at) {
			return
		}
	}
}

// ServeClients serves each client listener in a new goroutine. The map serve gives the serving function for each
// listener flag, such as "-listen".
//
// A listener may be a single inherited connection, whose serving function returns nil when the connection closes. Once
// all listeners have finished in this way, the service stops, unless keepRunning is true.
func (s *Service) ServeClients(serve map[string]func(net.Listener) error, keepRunning bool) {
	var left atomic.Int32
	left.Store(int32(len(s.clients)))
	for _, l := range s.clients {
		s.wg.Go(func() {
			err := serve[l.flag](l.forServing())
			s.listenerStopped("clients", l, err)
			if left.Add(-1) == 0 && err == nil && !keepRunning && !s.stopping.Load() {
				s.process.Log.Info("stopping: all inherited client connections have closed")
				s.requestStop(nil)
			}
		})
	}
}

// ServeAdmins runs the function serve on each admin listener, in a new goroutine. The string parameter describes the
// expected clients, such as "dc_admin", for use in error messages. A Unix socket whose file vanishes is created again.
func (s *Service) ServeAdmins(who string, serve func(net.Listener) error) {
	for _, l := range s.admins {
		s.wg.Go(func() { s.listenerStopped(who, l, serve(l)) })
	}
	for _, socket := range s.sockets {
		s.Watch(func(ctx context.Context) { s.keepReachable(ctx, socket, serve) })
	}
}

// ServePackets runs serve, which handles the datagrams on c, in a new goroutine. If serve fails before shutdown has
// begun, the service stops with that error.
func (s *Service) ServePackets(c net.PacketConn, serve func() error) {
	s.wg.Go(func() {
		if err := serve(); err != nil && !s.stopping.Load() {
			s.requestStop(fmt.Errorf("the UDP socket for clients on %v failed: %w", c.LocalAddr(), err))
		}
	})
}

// Watch runs f in a new goroutine. CloseAll cancels the context of f and waits for f to return.
func (s *Service) Watch(f func(ctx context.Context)) { s.wg.Go(func() { f(s.watch) }) }

// LogWhenReady polls ready in the background and logs "ready" the first time the check passes. It then
// returns the garbage from startup to the operating system: reading the Raft log leaves megabytes of it, which an idle
// process would otherwise keep.
func (s *Service) LogWhenReady(ready func(context.Context) error) {
	s.Watch(func(ctx context.Context) {
		if healthz.Await(ctx, ready) == nil {
			s.process.Log.Info("ready")
			debug.FreeOSMemory()
		}
	})
}

func (s *Service) listenerStopped(who string, l net.Listener, err error) {
	if err != nil && !s.stopping.Load() {
		s.requestStop(fmt.Errorf("the listener for %s on %v failed: %w", who, l.Addr(), err))
	}
}

// requestStop makes Wait return err. Only the first call has an effect.
func (s *Service) requestStop(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

// Wait blocks until the service should stop: ctx is canceled, the given channel is closed, a listener fails, or no more
// clients can connect. It returns an error only if a listener failed.
func (s *Service) Wait(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-ctx.Done():
		s.process.Log.Info("received a request to stop; shutting down")
	case err := <-s.failed:
		return err
	case <-done:
	}
	return nil
}

// CloseClients begins the shutdown and closes the client listeners. Existing connections stay open.
func (s *Service) CloseClients() {
	s.stopping.Store(true)
	s.process.Stopping()
	for _, l := range s.clients {
		l.Close()
	}
}

// Stopping reports whether CloseClients has been called.
func (s *Service) Stopping() bool { return s.stopping.Load() }

// CloseAll closes all listeners and waits for all of the Service's goroutines to return.
func (s *Service) CloseAll() {
	for _, l := range s.Listeners() {
		l.Close()
	}
	s.endWatch()
	s.wg.Wait()
	for _, socket := range s.sockets {
		if socket.dir != nil {
			socket.dir.Close()
		}
	}
}
