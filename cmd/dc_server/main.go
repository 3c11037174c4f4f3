// Command dc_server is a durable session cache server. It stores TLS sessions for distcache clients, and keys for Redis
// and memcached clients. Data is kept on disk and replicated to the other nodes of the cluster, or, with -memory, kept
// in memory only.
//
// The command connects the protocol servers of the wire packages to the store of package raftstore. flags.go defines
// the settings, and run.go defines the startup and shutdown order.
package main

import (
	"os"

	"github.com/distcache/distcache/cmd/internal/daemon"
)

func main() { os.Exit(daemon.Main(program, run)) }
