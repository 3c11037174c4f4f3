// Package system is the way by which product code reaches the machine's stream sockets, name server and signals. Tests
// that run on a fake clock substitute an in-memory machine, so that they can run whole daemons.
package system

import (
	"context"
	"net"
	"net/netip"
	"os"
	"os/signal"
)

// A Machine has sockets, a name server and signals. It is safe for concurrent use.
type Machine interface {
	// Listen is like [net.ListenConfig.Listen].
	Listen(ctx context.Context, network, address string) (net.Listener, error)
	// Dial is like [net.Dialer.DialContext].
	Dial(ctx context.Context, network, address string) (net.Conn, error)
	// LookupNetIP is like [net.Resolver.LookupNetIP].
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
	// Notify is like [signal.Notify]. Calling stop ends the delivery to ch.
	Notify(ch chan<- os.Signal, signals ...os.Signal) (stop func())
}

// Current returns the machine of the calling goroutine, which is [Real] in every program. Only package testutil assigns
// to Current, while it is initialized.
var Current = func() Machine { return Real{} }

// Real is the machine that the process runs on.
type Real struct{}

// Listen implements [Machine].
func (Real) Listen(ctx context.Context, network, address string) (net.Listener, error) {
	return new(net.ListenConfig).Listen(ctx, network, address)
}

// Dial implements [Machine].
func (Real) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return new(net.Dialer).DialContext(ctx, network, address)
}

// LookupNetIP implements [Machine].
func (Real) LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error) {
	return net.DefaultResolver.LookupNetIP(ctx, network, host)
}

// Notify implements [Machine].
func (Real) Notify(ch chan<- os.Signal, signals ...os.Signal) (stop func()) {
	signal.Notify(ch, signals...)
	return func() { signal.Stop(ch) }
}
