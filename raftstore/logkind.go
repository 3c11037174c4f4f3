package raftstore

import "github.com/distcache/distcache/raftstore/internal/storage/raftlog"

// A LogKind selects the file format in which a node stores its Raft log and its votes. The nodes of a cluster may use
// different kinds.
type LogKind int

const (
	// LogBolt stores the log in one bbolt file. Each write needs two fsyncs. It is the default.
	LogBolt LogKind = iota
	// LogWAL stores the log in append-only segment files. Each write needs one fsync.
	LogWAL
)

// String returns "bolt" or "wal".
func (k LogKind) String() string { return raftlog.Kind(k).String() }
