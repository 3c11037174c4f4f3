// Package nodeerr defines the errors of package raftstore that only this module's programs tell apart, to choose a hint
// or an exit status. For other programs, the message says what to do.
package nodeerr

import "errors"

var (
	// ErrOwnSessions is returned by Join, together with ErrRefused, if the node has data that joining would discard.
	ErrOwnSessions = errors.New("joining would discard them")
	// ErrNoPeerPort is returned by Join, together with ErrRefused, if Config.Peer is empty.
	ErrNoPeerPort = errors.New("this node has no peer address, so other nodes cannot reach it")
	// ErrOccupied is returned by Restore, together with ErrRefused, if the cluster already has data.
	ErrOccupied = errors.New("a restore would discard them")
	// ErrCopy stops a node whose data directory is a copy of another member's directory, if that member is still
	// running or has log entries that the copy lacks.
	ErrCopy = errors.New("this data directory is a copy of a cluster member's directory")
	// ErrTooOld stops a node whose cluster is below the oldest supported level, and must not be raised: a running
	// member is too old, or Config.HoldLevel is set. The data are unchanged.
	ErrTooOld = errors.New("the cluster is too old for this version")
)

// A LogKindError is returned by Open if the existing Raft log is not of the kind in Config.RaftLog.
type LogKindError interface {
	error
	// ExistingKind returns the name of the existing log's kind.
	ExistingKind() string
}
