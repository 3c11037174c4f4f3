package raftstore_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"time"

	"github.com/distcache/distcache/raftstore"
	"github.com/distcache/distcache/wire"
)

// A standalone node needs only a data directory. Its sessions survive a restart.
func ExampleOpen() {
	dir, err := os.MkdirTemp("", "raftstore")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()
	id := []byte("session-1")

	node, err := raftstore.Open(raftstore.Config{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	if err := node.Add(ctx, id, []byte("session data"), time.Hour); err != nil {
		log.Fatal(err)
	}
	node.Close()

	node, err = raftstore.Open(raftstore.Config{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()
	data, err := node.Get(ctx, id)
	fmt.Printf("%s, %v\n", data, err)
	// Output: session data, <nil>
}

// A condition on a record's version makes Put a compare-and-swap.
func ExampleStore_Put() {
	dir, err := os.MkdirTemp("", "raftstore")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	node, err := raftstore.Open(raftstore.Config{Dir: dir})
	if err != nil {
		log.Fatal(err)
	}
	defer node.Close()

	ctx, key := context.Background(), []byte("color")
	version, err := node.Put(ctx, key, wire.Record{Value: []byte("red")}, wire.Condition{})
	if err != nil {
		log.Fatal(err)
	}
	unchanged := wire.Condition{If: wire.IfVersion, Version: version}
	for _, color := range []string{"green", "blue"} {
		_, err := node.Put(ctx, key, wire.Record{Value: []byte(color)}, unchanged)
		fmt.Println(color, "conflicts:", errors.Is(err, wire.OtherVersion))
	}

	record, err := node.Load(ctx, key, true)
	fmt.Printf("%s, %v\n", record.Value, err)
	// Output:
	// green conflicts: false
	// blue conflicts: true
	// green, <nil>
}

// This example backs up one cluster and restores the backup into another cluster.
func ExampleStore_Backup() {
	dir, err := os.MkdirTemp("", "raftstore")
	if err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(dir)
	ctx := context.Background()

	source, err := raftstore.Open(raftstore.Config{Dir: filepath.Join(dir, "source")})
	if err != nil {
		log.Fatal(err)
	}
	defer source.Close()
	if err := source.Add(ctx, []byte("session-1"), []byte("session data"), time.Hour); err != nil {
		log.Fatal(err)
	}
	var backup bytes.Buffer
	if err := source.Backup(ctx, &backup); err != nil {
		log.Fatal(err)
	}

	target, err := raftstore.Open(raftstore.Config{Dir: filepath.Join(dir, "target")})
	if err != nil {
		log.Fatal(err)
	}
	defer target.Close()
	restored, err := target.Restore(ctx, &backup, false)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("sessions restored:", restored.Sessions)
	// Output: sessions restored: 1
}

// This example grows a cluster from one node to two. The nodes need no certificates, because they listen only on the
// loopback interface.
func ExampleStore_Join() {
	members, _, data, remove := prepareCluster("n1", "n2")
	defer remove()
	ctx, id := context.Background(), []byte("session-1")

	var nodes []*raftstore.Store
	for _, m := range members {
		node, err := raftstore.Open(raftstore.Config{Dir: filepath.Join(data, m.Name), Name: m.Name, Peer: m.Address})
		if err != nil {
			log.Fatal(err)
		}
		defer node.Close()
		nodes = append(nodes, node)
	}
	if err := nodes[0].Add(ctx, id, []byte("session data"), time.Hour); err != nil {
		log.Fatal(err)
	}

	if err := nodes[1].Join(ctx, []string{members[0].Address}, false); err != nil {
		log.Fatal(err)
	}
	got, err := nodes[1].Get(ctx, id)
	fmt.Printf("n2 has: %s, %v\n", got, err)
	// Output: n2 has: session data, <nil>
}
