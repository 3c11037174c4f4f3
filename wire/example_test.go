package wire_test

import (
	"bytes"
	"fmt"
	"log"
	"time"

	"github.com/distcache/distcache/wire"
)

func ExampleParseAddress() {
	address, err := wire.ParseAddress("IP:cache.example.com:9001")
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(address.Network(), address.Host(), address.Port())
	// Output: tcp cache.example.com 9001
}

// This example encodes an ADD request as a client does, and decodes it as a server does.
func ExampleReader() {
	payload := wire.AppendAdd(nil, []byte("id"), []byte("data"), time.Minute)
	sent := wire.AppendMessage(nil, &wire.Message{UID: 1, Op: wire.OpAdd, Payload: payload})

	var request wire.Message
	if err := wire.NewReader(bytes.NewReader(sent), wire.Requests).Read(&request); err != nil {
		log.Fatal(err)
	}
	id, data, timeout, err := wire.ParseAdd(request.Payload)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Printf("%v %s: %d bytes for %v\n", request.Op, id, len(data), timeout)
	// Output: ADD id: 4 bytes for 1m0s
}
