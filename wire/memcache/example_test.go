package memcache_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"strings"

	"github.com/distcache/distcache/wire/memcache"
	"github.com/distcache/distcache/wire/store"
)

// This example serves an in-memory store to memcached clients, sets and gets a key, and shuts the server down.
func Example() {
	records := store.NewMemory(1_000_000)
	defer records.Close()

	server, err := memcache.New(memcache.Config{Store: records})
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go server.Serve(listener)

	// Any memcached client library can connect. This client writes text commands to a plain TCP connection.
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "set greeting 0 60 5\r\nhello\r\nget greeting\r\nquit\r\n")
	responses, err := io.ReadAll(conn)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(strings.ReplaceAll(string(responses), "\r\n", "\n"))

	if err := server.Shutdown(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// STORED
	// VALUE greeting 0 5
	// hello
	// END
}
