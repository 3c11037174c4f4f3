// Package level says which formats and requests the nodes of a cluster may use.
//
// Nodes of several builds serve together while a cluster is upgraded. So the leader writes log entries of the
// cluster's level, not of its own build's newest version. The level is the greatest version of an entry that the state
// machine has applied. It never falls. The leader raises it, by an entry of that version, when all members read more.
//
// What is new waits for its level: kinds of operations, effects of log entries, the formats of files, requests between
// nodes. Adding something is a line below, and code that compares a level with it. From level 10 on, each format that
// has a number says the level with which it was written.
package level

import (
	"errors"
	"fmt"
)

// What the levels bring.
const (
	// KeyspaceFirst: databases, types, and an operation that changes several records; requests of peers for these;
	// versions are left out where the log passes a recovery.
	KeyspaceFirst = 10
	// KeySetVersions: each database has a version of its set of keys, which the state file stores and on which a commit
	// can depend. See package virtualkey.
	KeySetVersions = 11
	// InternalRecords: flushes and eviction keep internal records, which do not count towards the limits. See package
	// internalkey.
	InternalRecords = 11
	// RunningHash: the state file has a running hash of the applied entries, and members compare their states. See
	// package divergence.
	RunningHash = 11

	// First is the level of the first release, and the least of any cluster. Members that say nothing read no more.
	First = 9
	// Newest is the greatest level that this build reads.
	Newest = KeySetVersions + next
)

// ErrLater matches the error for what a later version of the program has written. Nothing is wrong with it.
var ErrLater = errors.New("written by a later version; start that one")

// Check refuses the number of a format that is above the newest that this build reads.
func Check(number, newest int) error {
	if number <= newest {
		return nil
	}
	return fmt.Errorf("%w (it has format %d, and this version reads up to %d)", ErrLater, number, newest)
}
