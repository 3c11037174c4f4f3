// Package guide runs the functions of the Go guide, which TestReleasedPrograms puts into blocks_test.go.
package guide

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"time"

	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
	"github.com/distcache/distcache/wire/client"
	"github.com/distcache/distcache/wire/store"
)

// serverAddress replaces the address that useClient dials.
var serverAddress string

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func Example_runNodeAndUseClient() {
	dir := must(os.MkdirTemp("", ""))
	defer os.RemoveAll(dir)
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	serverAddress = "IP:" + l.Addr().String()
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	stopped := make(chan error)
	go func() { stopped <- runNode(ctx, dir, l) }()

	// The first write waits for the node's election.
	c := must(client.Dial(serverAddress, client.WithTimeout(time.Minute)))
	for errors.Is(c.Add(ctx, []byte("first"), []byte("data"), time.Hour), wire.Disconnected) {
	}
	c.Close()
	fmt.Println("useClient:", useClient(ctx))
	stop()
	fmt.Println("runNode:", <-stopped)

	// Output:
	// session data
	// useClient: <nil>
	// runNode: <nil>
}

func Example_invalidate() {
	memory := store.NewMemory(0)
	defer memory.Close()
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	forgetAll := func() {
		must(memory.Put(ctx, []byte("other"), wire.Record{}, wire.Condition{}))
		must(memory.Put(ctx, []byte("user:1"), wire.Record{}, wire.Condition{}))
	}
	forget := func(key string) {
		fmt.Println("forget", key)
		stop()
	}
	fmt.Println(invalidate(ctx, memory, forget, forgetAll))

	// Output:
	// forget user:1
	// context canceled
}

func Example_keepQueue() {
	dir := must(os.MkdirTemp("", ""))
	defer os.RemoveAll(dir)
	node := must(raftstore.Open(raftstore.Config{Dir: dir}))
	defer node.Close()
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	for _, database := range must(keepQueue(ctx, node)) {
		fmt.Println(database.DB, database.MaxKeys, database.Keep, database.Evicting+database.Refusing == "")
	}

	// Output: 2 500000 true true
}
