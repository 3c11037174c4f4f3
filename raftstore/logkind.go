package raftstore

import "github.com/distcache/distcache/raftstore/internal/storage/raftlog"

// A LogKind says in what kind of files a node keeps its Raft log and its votes. Nodes of one cluster may differ in it.
type LogKind = raftlog.Kind

const (
	// LogBolt is one bbolt file. A write is synced twice.
	LogBolt = raftlog.Bolt
	// LogWAL is files that are only appended to. A write is synced once.
	LogWAL = raftlog.WAL
)

// ParseLogKind takes bolt or wal.
func ParseLogKind(s string) (LogKind, error) { return raftlog.ParseKind(s) }

// A LogKindError is the ErrForeign of a directory whose log is of another kind than Config.RaftLog: open it as that, or
// convert it with ConvertLog.
type LogKindError = raftlog.OtherKindError
