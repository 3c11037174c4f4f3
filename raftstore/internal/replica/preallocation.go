package replica

import "github.com/distcache/distcache/raftstore/internal/storage/raftlog"

const (
	// peakFreeDivisor limits each file's preallocation to a share of the most free space that the node has seen. Even
	// several nodes on one disk then leave most of the free space to other programs. A disk that fills up later does
	// not lower this limit, because that is when the preallocated space is needed.
	peakFreeDivisor = 16
	// presentFreeDivisor limits each file's preallocation to a share of the space that is free now.
	presentFreeDivisor = 8
)

// A preallocation decides how much disk space the node's files reserve. It is not safe for concurrent use.
type preallocation struct {
	peakFree int64 // peakFree is the most free space that the disk has had since the replica started.
}

// sizes returns how many bytes a Raft log of the given kind and the state file should preallocate. Each would like to
// have wanted bytes, and the disk has free bytes left.
func (p *preallocation) sizes(kind raftlog.Kind, wanted, free int64) (log, state int64) {
	p.peakFree = max(p.peakFree, free)
	state = min(wanted, p.peakFree/peakFreeDivisor, free/presentFreeDivisor)
	if kind == raftlog.WAL { // It allocates only its next segment file, however much is wanted.
		return wanted, state
	}
	return state, state
}
