package raftnode

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/distcache/distcache/raftstore/internal/storage/raftlog"
)

// A damaged or missing log entry that the state machine has applied is treated as trimmed: the node records a snapshot
// that covers the entry, and deletes the log up to it. A follower that needs the entry gets the snapshot. The
// invariants are:
//
//  1. Raft panics if it cannot read an entry that it has yet to pass to the state machine, and after a restart it
//     passes on every entry that follows the snapshot. A running node therefore gives up only entries already passed.
//  2. At startup, Raft reads all entries that follow the snapshot, to find the configuration. The snapshot can move
//     past a damaged entry only if the state file supplies the configuration, because that entry may have changed it.
//  3. No entry is deleted that the state machine has not applied, so the node keeps all that it has acknowledged.

// An unreadableEntry is a log entry that Raft could not read.
type unreadableEntry struct {
	index uint64
	cause error
}

// onUnreadable notes a damaged or missing log entry, and reports whether Raft may treat it as deleted.
func (n *Node) onUnreadable(index uint64, cause error) (dispensable bool) {
	e := &unreadableEntry{index, cause}
	missing := errors.Is(cause, raft.ErrLogNotFound)
	if missing {
		e.cause = fmt.Errorf("%w: the Raft log is damaged: entry %d is missing", raftlog.ErrDamaged, index)
	}
	if !n.started.Load() { // Raft fails to start, and startRaft decides what to do.
		n.unreadable.Store(e)
		return true
	}
	if index > n.fsm.passed.Load().index {
		return false
	}
	if !missing || index > n.opts.Snapshots.Newest() {
		n.unreadable.Store(e)
	}
	return true
}

// takeUnreadable returns the index of a damaged entry that has already been applied, or 0 if there is none. The caller
// must delete the start of the Raft log, up to and including that entry.
func (n *Node) takeUnreadable() uint64 {
	e := n.unreadable.Swap(nil)
	if e == nil {
		return 0
	}
	n.log.Warn("trimming the Raft log past a damaged entry, which the state file covers: check the disk",
		"error", e.cause)
	return e.index
}

// skipUnreadable trims the log past the entry e, which has kept Raft from starting. It returns e.cause if the state
// file cannot stand in for the entry.
func (n *Node) skipUnreadable(e *unreadableEntry) error {
	if err := n.snapshotPast(e); err != nil {
		return err
	}
	index := n.takeUnreadable()
	first, err := n.logs.FirstIndex()
	if err != nil || first == 0 || first > index {
		return err
	}
	return n.logs.DeleteRange(first, index)
}

// snapshotPast records the state file as the newest snapshot, before Raft has started.
func (n *Node) snapshotPast(e *unreadableEntry) error {
	applied, term := n.opts.Machine.Applied()
	members := n.opts.Machine.Members()
	if e.index > applied || members == nil {
		return e.cause
	}
	// Take the steps of installing a received snapshot, which the next start completes after a crash.
	if err := n.opts.Snapshots.Advance(applied, term, raft.DecodeConfiguration(members).Servers); err != nil {
		return err
	}
	if err := n.logs.DropConflicting(applied, term); err != nil {
		return err
	}
	return n.opts.Snapshots.Installed(applied)
}
