package raftstore_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
)

// serve opens a node and serves it on the clients listener. It shuts down gracefully when ctx is done, and at once if
// the node stops by itself.
func serve(ctx context.Context, cfg raftstore.Config, clients net.Listener) error {
	node, err := raftstore.Open(cfg)
	if err != nil {
		return err
	}
	defer node.Close() // Close the node last, after the server has stopped using it.
	s, err := server.New(server.Config{Store: node})
	if err != nil {
		return err
	}
	defer s.Close()
	go s.Serve(clients)

	select {
	case <-ctx.Done():
	case <-node.Done(): // The disk has failed, or the cluster has removed this node.
		return node.Err()
	}

	clients.Close() // New connections fail immediately, so clients try another node.

	// Each step may use up its deadline, so it needs its own.
	announce, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	s.Announce(announce) // Tell proxies to switch nodes.
	stepdown, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	_ = node.Stepdown(stepdown) // Transfer leadership, if possible.
	shutdown, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return s.Shutdown(shutdown) // Finish in-flight requests.
}

// This example runs a cluster of three nodes that authenticate each other with certificates. In production, each node
// would be a separate program on its own machine.
func Example() {
	// members holds the nodes' names and peer addresses. certs has a subdirectory for each node, as created by
	// "dc_admin certs new DIR node NAME HOST".
	members, certs, data, remove := prepareCluster("n1", "n2", "n3")
	defer remove()

	ctx, stop := context.WithCancel(context.Background())
	var nodes sync.WaitGroup
	var addresses []string
	for _, m := range members {
		security, err := raftstore.Certificates(ctx, filepath.Join(certs, m.Name), m.Name, slog.Default())
		if err != nil {
			fmt.Println(err)
			continue
		}
		clients, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			fmt.Println(err)
			continue
		}
		addresses = append(addresses, "IP:"+clients.Addr().String())
		nodes.Go(func() {
			err := serve(ctx, raftstore.Config{
				Dir:      filepath.Join(data, m.Name),
				Name:     m.Name,
				Peer:     m.Address,
				Cluster:  members,
				Security: security,
			}, clients)
			if err != nil {
				fmt.Println(m.Name, "stopped:", err)
			}
		})
	}

	id := []byte("0123456789abcdef")
	for i, address := range addresses {
		c, err := client.Dial(address, client.WithTimeout(time.Minute))
		if err != nil {
			fmt.Println(err)
			continue
		}
		if i == 0 {
			// Retry until the cluster has elected a leader.
			for errors.Is(c.Add(ctx, id, []byte("session data"), time.Hour), wire.Disconnected) {
			}
		}
		got, err := c.Get(ctx, id)
		fmt.Printf("%s has: %s %v\n", members[i].Name, got, err)
		c.Close()
	}
	stop()
	nodes.Wait()

	// Output:
	// n1 has: session data <nil>
	// n2 has: session data <nil>
	// n3 has: session data <nil>
}
