package proxy_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"time"

	"github.com/distcache/distcache/proxy"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// This example stores and reads a session through a proxy that has two servers to choose from. To accept clients as
// dc_client does, pass the proxy to server.New as the store.
func Example() {
	// Two servers that share one store stand in for the nodes of a cluster.
	sessions := store.NewMemory(1000)
	defer sessions.Close()
	var servers []proxy.Server
	for range 2 {
		s, err := server.New(server.Config{Store: sessions})
		if err != nil {
			log.Fatal(err)
		}
		defer s.Close()
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			log.Fatal(err)
		}
		go s.Serve(l)
		address, err := wire.ParseAddress("IP:" + l.Addr().String())
		if err != nil {
			log.Fatal(err)
		}
		servers = append(servers, proxy.At(address))
	}

	p, err := proxy.New(proxy.Config{Servers: servers})
	if err != nil {
		log.Fatal(err)
	}
	defer p.Close()
	ctx := context.Background()
	if !p.Settle(ctx) {
		log.Fatal("no server is reachable")
	}

	if err := p.Add(ctx, []byte("session-1"), []byte("hello"), time.Hour); err != nil {
		log.Fatal(err)
	}
	data, err := p.Get(ctx, []byte("session-1"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", data)
	// Output: hello
}
