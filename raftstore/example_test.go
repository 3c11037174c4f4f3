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

// serve runs a node for clients until ctx ends, or until the node can't go on.
func serve(ctx context.Context, cfg raftstore.Config, clients net.Listener) error {
	node, err := raftstore.Open(cfg)
	if err != nil {
		return err
	}
	defer node.Close() // at last, when nobody calls it any more
	s, err := server.New(server.Config{Store: node})
	if err != nil {
		return err
	}
	go s.Serve(clients)

	select {
	case <-ctx.Done():
	case <-node.Done(): // its disk has failed, or the cluster has removed it
		err = node.Err()
	}

	clients.Close() // new clients go to another node at once
	for _, step := range []func(context.Context) error{
		func(ctx context.Context) error { s.Announce(ctx); return nil }, // so do the next requests of proxies
		node.Stepdown, // the others need not notice that their leader is gone
		s.Shutdown,    // what has been asked is answered
	} {
		ending, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		_ = step(ending) // whatever comes of it, the next one is taken
		cancel()
	}
	return err
}

// Three nodes with certificates. Each would be a program on a machine of its own.
func Example() {
	// members are the nodes' names and peer addresses. For each node, "dc_admin certs new DIR node NAME HOST" has made
	// a directory in certs.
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
				fmt.Println(m.Name, "has ended:", err)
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
			for errors.Is(c.Add(ctx, id, []byte("session data"), time.Hour), wire.Disconnected) { // no leader yet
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
