package client_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/server"
	"github.com/distcache/distcache/wire/store"
)

// This declaration checks that a Client implements store.Store, so that it can be used in place of a local store.
var _ store.Store = (*client.Client)(nil)

// serve starts an in-process server for the examples, and returns its address and a function that stops it.
func serve() (address string, stop func()) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		panic(err)
	}
	store := store.NewMemory(1000)
	s, err := server.New(server.Config{Store: store})
	if err != nil {
		panic(err)
	}
	go s.Serve(l)
	return "IP:" + l.Addr().String(), func() { s.Close(); store.Close() }
}

func Example() {
	address, stop := serve()
	defer stop()

	// Share one client among all goroutines of the program.
	c, err := client.Dial(address, client.WithTimeout(10*time.Second))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	ctx := context.Background()
	id, data := []byte("0123456789abcdef"), []byte("session data")

	fmt.Println("add:", c.Add(ctx, id, data, 5*time.Minute))

	// Add never replaces an existing session.
	err = c.Add(ctx, id, []byte("other data"), 5*time.Minute)
	fmt.Println("add again:", err, errors.Is(err, wire.MatchingSession))

	got, err := c.Get(ctx, id)
	fmt.Printf("get: %s %v\n", got, err)

	fmt.Println("have:", c.Have(ctx, id))
	fmt.Println("remove:", c.Remove(ctx, id))

	_, err = c.Get(ctx, id)
	fmt.Println("get:", err, errors.Is(err, client.ErrNotFound))

	// Output:
	// add: <nil>
	// add again: a session with that id exists true
	// get: session data <nil>
	// have: <nil>
	// remove: <nil>
	// get: no such session true
}

// This example uses records, which unlike sessions can be replaced and support compare-and-swap.
func ExampleClient_Put() {
	address, stop := serve()
	defer stop()
	c, err := client.Dial(address)
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	ctx := context.Background()
	key := []byte("motd")
	first, err := c.Put(ctx, key, wire.Record{Value: []byte("hello")}, wire.Condition{If: wire.IfAbsent})
	fmt.Println("put:", err)

	// Another writer replaces the record and gives it a TTL of one hour.
	_, err = c.Put(ctx, key, wire.Record{Value: []byte("bye"), Timeout: time.Hour}, wire.Condition{})
	fmt.Println("replace:", err)

	// The version has changed, so a delete that is conditional on the first version fails.
	unchanged := wire.Condition{If: wire.IfVersion, Version: first}
	fmt.Println("erase the first:", c.Erase(ctx, key, unchanged))

	r, err := c.Load(ctx, key, true)
	fmt.Printf("load: %s %v\n", r.Value, err)

	// Update does a read-modify-write, and retries if another writer changes the record first.
	_, err = store.Update(ctx, c, key, func(old *wire.Record) (*wire.Record, error) {
		if old == nil {
			return nil, wire.NotOK
		}
		next := *old
		next.Value = append([]byte("good"), old.Value...)
		return &next, nil
	})
	r, _ = c.Load(ctx, key, true)
	fmt.Printf("update: %s %v\n", r.Value, err)

	// Output:
	// put: <nil>
	// replace: <nil>
	// erase the first: the record has another version
	// load: bye <nil>
	// update: goodbye <nil>
}

// This example shows how to tell from an error whether a request is safe to retry.
func ExampleClient_errors() {
	c, err := client.New("IP:127.0.0.1:1") // no server listens on this port
	if err != nil {
		fmt.Println(err)
		return
	}
	defer c.Close()

	err = c.Remove(context.Background(), []byte("0123456789abcdef"))
	var response wire.Status
	switch {
	case err == nil:
		fmt.Println("removed")
	case errors.As(err, &response):
		fmt.Println("the server responded:", response)
	case errors.Is(err, client.ErrNotSent):
		fmt.Println("not sent: safe to retry, on any server")
	case errors.Is(err, client.ErrTimeout), errors.Is(err, client.ErrLost):
		fmt.Println("no response: the session may or may not have been removed")
	}
	// Output: not sent: safe to retry, on any server
}
