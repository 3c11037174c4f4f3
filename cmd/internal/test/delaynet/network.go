// Package delaynet adds a round-trip time to TCP connections on the loopback, for the benchmarks and "make compare".
package delaynet

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distcache/distcache/cmd/internal/test/daemons"
	"github.com/distcache/distcache/internal/test/procs"
	"github.com/distcache/distcache/wire"
)

const (
	dialTimeout = 5 * time.Second
	// One direction of a relayed connection has at most relayChunks reads of relayChunkSize bytes in flight.
	relayChunks    = 1024
	relayChunkSize = 64 << 10
)

// A Network makes each server seem to be on its own host, without privileges. It puts a relay in front of each port,
// which holds the bytes of each direction for half of the round-trip time. It does not delay TCP's handshake, and has
// no packet loss or bandwidth limit. A network without a delay has no relays.
type Network struct {
	delay   time.Duration // delay is the round-trip time.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// New returns a network with the given round-trip time. The caller must close it.
func New(delay time.Duration) *Network {
	ctx, cancel := context.WithCancel(context.Background())
	return &Network{delay: delay, ctx: ctx, cancel: cancel}
}

// Close closes the relays and their connections, and waits for their goroutines.
func (n *Network) Close() {
	n.cancel()
	n.running.Wait()
}

// Addresses returns count free addresses for servers to listen on, and the addresses at which others reach them.
func (n *Network) Addresses(count int) (listen, public []string, err error) {
	if listen, err = procs.FreeAddresses(count); err != nil {
		return nil, nil, err
	}
	public, err = n.Expose(listen...)
	return listen, public, err
}

// NewCluster is like daemons.NewCluster, but the fields Listen and Peer of each node hold the addresses at which others
// reach the node.
func (n *Network) NewCluster(program, dir string, count int, flags ...string) (daemons.Cluster, error) {
	cluster, err := daemons.NewCluster(daemons.Config{Program: []string{program}, Dir: dir}, count)
	if err != nil {
		return nil, err
	}
	for _, s := range cluster {
		s.Flags(slices.Concat(flags, []string{"-peer", s.Peer})...)
		public, err := n.Expose(s.Peer)
		if err != nil {
			return nil, err
		}
		s.Peer = public[0]
	}
	for _, s := range cluster {
		s.Command = append(s.Command, "-cluster", cluster.Members())
	}
	return cluster, n.DelayClients(cluster)
}

// DelayClients starts a relay for the client listener of each node, and stores its address in the node's field Listen.
// The nodes' flags must already be set.
func (n *Network) DelayClients(cluster daemons.Cluster) error {
	for _, s := range cluster {
		public, err := n.Expose(strings.TrimPrefix(s.Listen.String(), "IP:"))
		if err != nil {
			return err
		}
		s.Listen, err = wire.ParseAddress("IP:" + public[0])
		if err != nil {
			return err
		}
	}
	return nil
}

// Expose starts a relay for each of the servers' addresses, and returns the relays' addresses.
func (n *Network) Expose(servers ...string) ([]string, error) {
	if n.delay == 0 {
		return servers, nil
	}
	public, err := procs.FreeAddresses(len(servers))
	for i, at := range public {
		listener, err := net.Listen("tcp", at)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(n.ctx, func() { listener.Close() })
		n.running.Go(func() {
			defer listener.Close()
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				n.running.Go(func() { n.relay(conn, servers[i]) })
			}
		})
	}
	return public, err
}

// relay connects client with the server at the given address, until either closes its connection.
func (n *Network) relay(client net.Conn, address string) {
	defer client.Close()
	server, err := net.DialTimeout("tcp", address, dialTimeout)
	if err != nil {
		return
	}
	defer context.AfterFunc(n.ctx, func() {
		client.Close()
		server.Close()
	})()
	var responses sync.WaitGroup
	responses.Go(func() { n.forward(client, server) })
	n.forward(server, client)
	responses.Wait()
}

// forward copies from src to dst with the delay of one direction, and then closes dst. It keeps reading while earlier
// bytes wait, so the delays of consecutive writes overlap as they do on a wire.
func (n *Network) forward(dst, src net.Conn) {
	defer dst.Close()
	timer, err := newFineTimer()
	if err != nil {
		return
	}
	defer timer.close()
	type chunk struct {
		data []byte
		due  time.Time
	}
	inFlight := make(chan chunk, relayChunks)
	n.running.Go(func() {
		defer close(inFlight)
		buffer := make([]byte, relayChunkSize)
		for size, err := src.Read(buffer); err == nil; size, err = src.Read(buffer) {
			inFlight <- chunk{bytes.Clone(buffer[:size]), time.Now().Add(n.delay / 2)}
		}
	})
	for c := range inFlight {
		if err == nil {
			err = timer.sleep(time.Until(c.due))
		}
		if err == nil {
			_, err = dst.Write(c.data)
		}
		if err != nil {
			src.Close() // This ends the reader, which closes inFlight.
		}
	}
}
