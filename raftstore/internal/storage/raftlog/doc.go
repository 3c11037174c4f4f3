// Package raftlog implements a node's Raft log, which also stores the node's term and vote. It has three layers:
//
//	Log     the API for Raft: write-behind, a cache of recent entries, configuration tracking, snapshot conflicts
//	disk    checksums, the write timeout, and stopping the node after a disk error
//	Files   package boltlog (one bbolt file) or package walfile (append-only segment files)
//
// Open opens the log in a data directory. Convert converts a log between the two file formats.
//
// # Write-behind
//
// A leader writes entries to its own disk in parallel with sending them to its followers (Raft thesis, section 10.2.1).
// hashicorp/raft alone does these two steps in sequence, so that a write waits for two fsyncs in a row. To overlap
// them, StoreLogs may return while the entries are still "unsynced": in memory only. Raft counts the leader's copy of
// an entry as soon as StoreLogs returns. The following invariants make that safe:
//
//  1. Entries may be unsynced only while this node leads a cluster of two or more voters. Every quorum of such a
//     cluster includes another node, so the leader's copy alone commits nothing.
//  2. The transport withholds a follower's AppendEntries response from Raft until the same entries are on this node's
//     disk (see WaitDurable). When that response completes a quorum, the leader's copy is therefore durable too.
//  3. A membership change, and all entries before it, are fsynced before StoreLogs returns, because the new
//     configuration may have a single voter.
//  4. All entries are fsynced before a term or vote is written. A leader that has become a follower has stored a newer
//     term, so a follower never acknowledges unsynced entries.
//
// A crash loses the unsynced entries, but this node has not acknowledged them. Their copies on other nodes are like the
// entries of any leader that failed before it could commit them.
package raftlog
