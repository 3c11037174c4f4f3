package rawconn

import (
	"context"
	"net"
)

// TCP opens real TCP sockets. It implements raftstore.Network.
type TCP struct{}

// Listen listens on HOST:PORT.
func (TCP) Listen(address string) (net.Listener, error) { return net.Listen("tcp", address) }

// Dial connects to HOST:PORT, and returns the result of [Wrap].
func (TCP) Dial(ctx context.Context, address string) (net.Conn, error) {
	var d net.Dialer
	c, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	return Wrap(c), nil
}
