package server_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"time"

	wireclient "github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// This example serves an in-memory store on a TCP port, stores and reads a session through a client, and shuts the
// server down gracefully.
func Example() {
	sessions := store.NewMemory(1000)
	defer sessions.Close()

	s, err := server.New(server.Config{Store: sessions})
	if err != nil {
		log.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go s.Serve(l)

	c, err := wireclient.Dial("IP:" + l.Addr().String())
	if err != nil {
		log.Fatal(err)
	}
	ctx := context.Background()
	if err := c.Add(ctx, []byte("session-1"), []byte("hello"), time.Hour); err != nil {
		log.Fatal(err)
	}
	data, err := c.Get(ctx, []byte("session-1"))
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%s\n", data)
	c.Close()

	if err := s.Shutdown(ctx); err != nil {
		log.Fatal(err)
	}
	// Output: hello
}
