package daemon

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/app/healthz"
	"github.com/distcache/distcache/wire"
)

// A Service is a daemon's listeners: those for clients and those for admins. Its methods are called in the order
// Listen, Serve, Wait, CloseClients, CloseAll, by one goroutine. The last two are called also after a failure.
type Service struct {
	process  *Process
	clients  []clientListener
	admins   []net.Listener
	failed   chan error // a listener's error; nil when no more clients can come
	stopping atomic.Bool
	watch    context.Context // ends with CloseAll
	endWatch context.CancelFunc
	wg       sync.WaitGroup
}

// A clientListener is one that a flag names.
type clientListener struct {
	net.Listener
	flag string
}

// NewService makes a Service without listeners.
func NewService(p *Process) *Service {
	s := &Service{process: p, failed: make(chan error, 1)}
	s.watch, s.endWatch = context.WithCancel(context.Background())
	return s
}

// ListenClients opens the sockets that a flag, such as -listen, names. who says in the log whom they are for.
func (s *Service) ListenClients(ctx context.Context, who, flag string, addresses []wire.Address) error {
	for _, at := range addresses {
		l, err := s.process.Listen(ctx, at)
		if err != nil {
			return config.CannotListen(flag, at, err)
		}
		s.clients = append(s.clients, clientListener{l, flag})
		s.process.Log.Info("listening for "+who, "address", l.Addr().String())
	}
	return nil
}

// ListenAdmins opens the sockets that -admin names. who says in the log whom they are for. cannot adds advice to an
// error.
func (s *Service) ListenAdmins(ctx context.Context, who string, addresses []wire.Address,
	explain func(wire.Address, error) error) error {
	for _, at := range addresses {
		l, err := s.process.ListenPrivate(ctx, at)
		if err != nil {
			return explain(at, err)
		}
		s.admins = append(s.admins, l)
		s.process.Log.Info("listening for "+who, "address", l.Addr().String())
	}
	return nil
}

// Listeners are all that are open.
func (s *Service) Listeners() []net.Listener {
	var all []net.Listener
	for _, l := range s.clients {
		all = append(all, l.Listener)
	}
	return append(all, s.admins...)
}

// ServeClients runs on each listener for clients what serve has for its flag. A listener that ends without an error
// can't have more clients: it was an inherited connection. When the last one has ended the service ends, unless it is
// needed by others.
func (s *Service) ServeClients(serve map[string]func(net.Listener) error, keepRunning bool) {
	var left atomic.Int32
	left.Store(int32(len(s.clients)))
	for _, l := range s.clients {
		s.wg.Go(func() {
			err := serve[l.flag](l.Listener)
			s.listenerStopped("clients", l, err)
			if left.Add(-1) == 0 && err == nil && !keepRunning && !s.stopping.Load() {
				s.process.Log.Info("the clients that there were have gone, and no others can come")
				s.requestStop(nil)
			}
		})
	}
}

// ServeAdmins runs serve on each listener for admins.
func (s *Service) ServeAdmins(who string, serve func(net.Listener) error) {
	for _, l := range s.admins {
		s.wg.Go(func() { s.listenerStopped(who, l, serve(l)) })
	}
}

// ServePackets runs serve, which answers what arrives at a socket without connections until the service stops.
func (s *Service) ServePackets(c net.PacketConn, serve func() error) {
	s.wg.Go(func() {
		if err := serve(); err != nil && !s.stopping.Load() {
			s.requestStop(fmt.Errorf("socket for clients on %v: %w", c.LocalAddr(), err))
		}
	})
}

// Watch runs f. CloseAll ends its context and waits for it.
func (s *Service) Watch(f func(ctx context.Context)) { s.wg.Go(func() { f(s.watch) }) }

// LogWhenReady logs "ready" when the service is ready for the first time. It does not wait for that.
func (s *Service) LogWhenReady(ready func(context.Context) error) {
	s.Watch(func(ctx context.Context) {
		if healthz.Await(ctx, ready) == nil {
			s.process.Log.Info("ready")
		}
	})
}

func (s *Service) listenerStopped(who string, l net.Listener, err error) {
	if err != nil && !s.stopping.Load() {
		s.requestStop(fmt.Errorf("listener for %s on %v: %w", who, l.Addr(), err))
	}
}

// end makes Wait return err. Only the first call counts.
func (s *Service) requestStop(err error) {
	select {
	case s.failed <- err:
	default:
	}
}

// Wait returns when there is a reason to stop, or done is closed. The error is nil unless a listener failed.
func (s *Service) Wait(ctx context.Context, done <-chan struct{}) error {
	select {
	case <-ctx.Done():
		s.process.Log.Info("asked to stop")
	case err := <-s.failed:
		return err
	case <-done:
	}
	return nil
}

// CloseClients lets no more clients in.
func (s *Service) CloseClients() {
	s.stopping.Store(true)
	s.process.Stopping()
	for _, l := range s.clients {
		l.Close()
	}
}

// Stopping tells whether CloseClients was called.
func (s *Service) Stopping() bool { return s.stopping.Load() }

// CloseAll closes all listeners and waits until everything that serves them has ended.
func (s *Service) CloseAll() {
	for _, l := range s.Listeners() {
		l.Close()
	}
	s.endWatch()
	s.wg.Wait()
}
