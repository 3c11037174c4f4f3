package main

import (
	"bytes"
	"context"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/app/config"
	"github.com/distcache/distcache/internal/testkit/procs"
	"github.com/distcache/distcache/wire"
)

const (
	maxDelay = 100 * time.Millisecond
	// One direction of a relayed connection has at most relayChunks reads of relayChunkSize bytes in flight.
	relayChunks    = 1024
	relayChunkSize = 64 << 10
)

// delayFlag adds the flag -delay, which sets the round-trip time of a network.
func delayFlag(set *config.Set, p *time.Duration) {
	set.Func("delay", "DURATION", "a duration from 0 to "+maxDelay.String()+", such as 2ms", p.String(),
		"round-trip time to add to every connection to a server; proxies count as local to their clients",
		func(text string) (err error) {
			if *p, err = config.ParseDuration(text); err == nil && (*p < 0 || *p > maxDelay) {
				err = config.ErrInvalidValue
			}
			return err
		})
}

// A network makes each server seem to be on its own host, without privileges. It puts a relay in front of each port,
// which holds the bytes of each direction for half of the round-trip time. It does not delay TCP's handshake, and has
// no packet loss or bandwidth limit. A network without a delay has no relays.
type network struct {
	delay   time.Duration // delay is the round-trip time.
	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// newNetwork returns a network with the given round-trip time. The caller must close it.
func newNetwork(delay time.Duration) *network {
	ctx, cancel := context.WithCancel(context.Background())
	return &network{delay: delay, ctx: ctx, cancel: cancel}
}

// close closes the relays and their connections, and waits for their goroutines.
func (n *network) close() {
	n.cancel()
	n.running.Wait()
}

// addresses returns count free addresses for servers to listen on, and the addresses at which others reach them.
func (n *network) addresses(count int) (listen, public []string, err error) {
	if listen, err = procs.FreeAddresses(count); err != nil {
		return nil, nil, err
	}
	public, err = n.expose(listen...)
	return listen, public, err
}

// newCluster is like procs.NewCluster, but the fields Listen and Peer of each node hold the addresses at which others
// reach the node.
func (n *network) newCluster(program, dir string, count int, flags ...string) (procs.Cluster, error) {
	cluster, err := procs.NewCluster(procs.Config{Program: []string{program}, Dir: dir}, count)
	if err != nil {
		return nil, err
	}
	for _, s := range cluster {
		s.Flags(slices.Concat(flags, []string{"-peer", s.Peer})...)
		public, err := n.expose(s.Peer, strings.TrimPrefix(s.Listen.String(), "IP:"))
		if err != nil {
			return nil, err
		}
		s.Peer = public[0]
		if s.Listen, err = wire.ParseAddress("IP:" + public[1]); err != nil {
			return nil, err
		}
	}
	for _, s := range cluster {
		s.Command = append(s.Command, "-cluster", cluster.Members())
	}
	return cluster, nil
}

// expose starts a relay for each of the servers' addresses, and returns the relays' addresses.
func (n *network) expose(servers ...string) ([]string, error) {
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
func (n *network) relay(client net.Conn, address string) {
	defer client.Close()
	server, err := net.DialTimeout("tcp", address, requestTimeout)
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
func (n *network) forward(dst, src net.Conn) {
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
