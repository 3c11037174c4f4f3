package state

import "math"

// This file limits the memory of a flush. Its transaction keeps every changed leaf of the state file in memory, and
// each change may lie in another leaf, however small the change is. The invariants are:
//
//  1. Apply waits while more than maxChanges changes wait for the next flush. A flush cannot divide a log entry, so the
//     last entry may exceed that limit. Tests: TestWhichChangesMakeApplyWait, TestApplyContinuesDuringTheFlush.
//  2. A change counts if the flush may need a leaf for it. An item that is overwritten before the flush does not count.
//     Neither does an expired item, because items expire in the order of their keys, which empties whole leaves.
//     Tests: TestWhichChangesMakeApplyWait, TestApplyContinuesDuringTheFlush.
//  3. The deletion of leftovers (sweep.go) and of garbage (garbage.go) can be postponed, so it never makes Apply wait.
//     Each flush takes a part of it that is in proportion to maxChanges.
//     Tests: TestSweepDoesNotMakeApplyWait, TestPostponedDeletionsAreLimited.

// pagesPerChange is the memory that the process must have per change in a flush, in pages of the state file. A leaf
// seldom takes more than two pages, so the changes take a quarter of the memory at most. They also take no more than
// the spare memory; see held.go.
const pagesPerChange = 8

// maxChanges returns the number of changes above which Apply waits for a flush. The caller must hold m.mu.
func (m *Machine) maxChanges() int {
	const unlimited = math.MaxInt32
	budget := min(m.opts.MemoryBytes/pagesPerChange, max(m.SpareBytes(), minSpareBytes)/2)
	if m.stats.usage.Used <= budget { // No flush can change more leaves than the file has.
		return unlimited
	}
	return int(min(max(budget/m.stats.pageSize, 2), unlimited))
}

// deletionStep returns how many postponed deletions of one kind a flush may take, but no more than limit. The caller
// must hold m.mu.
func (m *Machine) deletionStep(limit int) int { return min(limit, m.maxChanges()/2) }

// hasManyChanges reports whether the next flush should begin early, so that Apply need not wait for it. The caller must
// hold m.mu.
func (m *Machine) hasManyChanges() bool { return m.backlog.dirty.count > m.maxChanges()/2 }
