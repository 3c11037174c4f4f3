package replica

import (
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// Hooks lets tests and the simulation replace or observe parts of a replica. Any field may be zero.
type Hooks struct {
	LogFiles func(path string, opts raftlog.Options) (raftlog.Files, error) // opens the Raft log's files
	// Machine wraps the state machine that is passed to Raft. Its second result is a callback that runs as soon as this
	// node becomes the leader.
	Machine           func(*state.Machine) (_ raftnode.Machine, elected func(term uint64))
	Started           func(*state.Machine, *raftnode.Node) // called after Raft has started
	BeforeQuorumCheck func()                               // called before the leader confirms its leadership for reads
	Space             func() (free, size int64)            // returns the disk's free and total bytes
	HardMemoryLimit   int64                                // replaces sysmem.HardLimit, unless it is 0
}
