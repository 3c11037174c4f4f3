package raftstore_test

import (
	"os"
	"strings"

	"github.com/distcache/distcache/raftstore"
)

// This file replaces the release's example_setup_test.go, which imports internal packages.

var freeAddresses = strings.Fields(os.Getenv("EXAMPLE_ADDRESSES"))

func prepareCluster(names ...string) (members []raftstore.Node, certs, data string, remove func()) {
	data, err := os.MkdirTemp("", "")
	must(err)
	for i, name := range names {
		members = append(members, raftstore.Node{Name: name, Address: freeAddresses[i]})
	}
	freeAddresses = freeAddresses[len(names):]
	return members, os.Getenv("EXAMPLE_CERTS"), data, func() { os.RemoveAll(data) }
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}
