package daemon

import (
	"context"
	"net"
)

// ServeAdminsMeanwhile is like ServeAdmins for an interim server, which answers until the real server exists. When the
// interim server closes its listeners, the sockets stay open for a later call of ServeAdmins.
func (s *Service) ServeAdminsMeanwhile(who string, serve func(net.Listener) error) {
	for i, socket := range s.admins {
		results := make(chan accepted)
		open, closeBoth := context.WithCancel(context.Background())
		s.admins[i] = &sharedListener{socket.Addr(), results, open.Done(), func() { closeBoth(); socket.Close() }}
		s.wg.Go(func() { acceptInto(results, socket, open.Done()) })

		meanwhile, closeInterim := context.WithCancel(open)
		interim := &sharedListener{socket.Addr(), results, meanwhile.Done(), closeInterim}
		s.wg.Go(func() { s.listenerStopped(who, interim, serve(interim)) })
	}
}

// An accepted is the result of one call of Accept.
type accepted struct {
	conn net.Conn
	err  error
}

// acceptInto passes the results of socket.Accept to results, until closed is closed.
func acceptInto(results chan<- accepted, socket net.Listener, closed <-chan struct{}) {
	for {
		conn, err := socket.Accept()
		select {
		case results <- accepted{conn, err}:
		case <-closed:
			if err == nil {
				conn.Close()
			}
			return
		}
	}
}

// A sharedListener is one of several listeners that take their connections from the same socket.
type sharedListener struct {
	addr    net.Addr
	results <-chan accepted
	closed  <-chan struct{}
	close   func()
}

func (l *sharedListener) Accept() (net.Conn, error) {
	select {
	case r := <-l.results:
		return r.conn, r.err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *sharedListener) Addr() net.Addr { return l.addr }

func (l *sharedListener) Close() error {
	l.close()
	return nil
}
