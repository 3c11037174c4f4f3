package replica

import (
	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/state"
	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// Hooks are what a simulated node has in the place of its machine's own, or watches. Each may be nil.
type Hooks struct {
	LogFiles func(path string, opts raftlog.Options) (raftlog.Files, error) // what is opened for the log
	// Machine is what Raft has as its state machine, and elected is told at once when this node has become the leader.
	Machine           func(*state.Machine) (_ raftnode.Machine, elected func(term uint64))
	Started           func(*state.Machine, *raftnode.Node) // Raft runs
	BeforeQuorumCheck func()                               // the leader is about to ask whether it still leads
	Space             func() (free, size int64)            // of the disk, in bytes
}
