package offline

import (
	"github.com/distcache/distcache/raftstore/internal/storage/datadir"
)

// Rejoin prepares the data directory of a node that has stopped with ErrDiverged. It moves the node's files into a
// subdirectory, and returns that subdirectory as kept. At its next start, the node joins its cluster as a new server
// and receives the cluster's data. If Rejoin is interrupted, call it again.
//
// Rejoin returns ErrInUse, ErrForeign, ErrRefused if the node has not diverged, or a file error.
func Rejoin(dir string) (kept string, err error) {
	lock, err := datadir.LockNode(dir)
	if err != nil {
		return "", err
	}
	defer lock.Close()
	return datadir.Quarantine(dir)
}
