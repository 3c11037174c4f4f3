package raftstore

import "github.com/distcache/distcache/raftstore/internal/storage/raftlog"

// A LogKind selects the file format in which a node stores its Raft log and its votes. The nodes of a cluster may use
// different kinds.
type LogKind = raftlog.Kind

const (
	// LogBolt stores the log in one bbolt file. Each write needs two fsyncs.
	LogBolt = raftlog.Bolt
	// LogWAL stores the log in append-only segment files. Each write needs one fsync.
	LogWAL = raftlog.WAL
)

// ParseLogKind parses "bolt" or "wal".
func ParseLogKind(s string) (LogKind, error) { return raftlog.ParseKind(s) }

// A LogKindError reports that the Raft log in the data directory is not of the kind in Config.RaftLog. It matches
// ErrForeign. Either change Config.RaftLog, or convert the log with ConvertLog. The error has these fields:
//
//	Dir  string  // the data directory
//	Kind LogKind // the kind of the existing log
type LogKindError = raftlog.OtherKindError
