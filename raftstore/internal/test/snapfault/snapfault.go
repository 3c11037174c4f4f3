// Package snapfault injects a fault into a node's reception of a Raft snapshot.
package snapfault

import (
	"os"
	"path/filepath"

	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Incoming returns the path at which the node with the data directory dir receives a snapshot.
func Incoming(dir string) string {
	return filepath.Join(dir, datadir.SnapshotDir, "incoming.db")
}

// FailOpen makes the node with the data directory dir receive and record its next snapshot, but fail to open
// it. The node writes through a symbolic link at Incoming, and then renames that link over its own target.
func FailOpen(dir string) error { return os.Symlink("received.db", Incoming(dir)) }
