package raftlog

// A Kind is a file format for a node's Raft log and votes. Nodes of the same cluster may use different kinds.
type Kind int

// The values equal those of raftstore.LogKind.
const (
	// Bolt stores the log in one bbolt file. Each write takes two fsyncs.
	Bolt Kind = iota
	// WAL stores the log in append-only segment files. Each write takes one fsync.
	WAL
)

// Kinds lists every supported Kind.
var Kinds = []Kind{Bolt, WAL}

// String returns "bolt" or "wal".
func (k Kind) String() string {
	if k == WAL {
		return "wal"
	}
	return "bolt"
}

// File returns the name of the log's file or directory within the data directory.
func (k Kind) File() string {
	if k == WAL {
		return "wal"
	}
	return "raft.db"
}

func (k Kind) other() Kind { return WAL - k }

// Names returns every name that a log may have in the data directory, including the temporary names used during a
// conversion.
func Names() (names []string) {
	for _, k := range Kinds {
		names = append(names, k.File(), k.File()+newSuffix, k.File()+oldSuffix)
	}
	return names
}
