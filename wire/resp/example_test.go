package resp_test

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"strings"

	"github.com/distcache/distcache/wire/resp"
	"github.com/distcache/distcache/wire/store"
)

// This example serves an in-memory store to Redis clients, sends it three commands, and shuts the server down.
func Example() {
	records := store.NewMemory(1_000_000)
	defer records.Close()

	server, err := resp.New(resp.Config{Store: records})
	if err != nil {
		log.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		log.Fatal(err)
	}
	go server.Serve(listener)

	// Any Redis client library can connect. This client writes inline commands to a plain TCP connection.
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "SET greeting hello EX 60\r\nGET greeting\r\nQUIT\r\n")
	replies, err := io.ReadAll(conn)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Print(strings.ReplaceAll(string(replies), "\r\n", "\n"))

	if err := server.Shutdown(context.Background()); err != nil {
		log.Fatal(err)
	}
	// Output:
	// +OK
	// $5
	// hello
	// +OK
}
