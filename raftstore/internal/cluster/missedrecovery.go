package cluster

import (
	"context"
	"fmt"
	"sync"

	"al.essio.dev/pkg/shellescape"

	"github.com/distcache/distcache/raftstore/internal/cluster/probe"
)

// Nodes that were down during a recovery
//
// If a majority of the old members boots after a recovery, it can elect a leader, and serve the data from before the
// recovery, including deleted logins. The rules against that are:
//
//  1. Before a node serves, it asks whoever listens at its members' addresses. It stops if its cluster was recovered
//     without it, after the last entry of its Raft log was appended.
//  2. The check is never repeated. Once the old cluster has served, it may have writes that the recovered one lacks.
//  3. An old cluster that is running when it learns of a recovery appends a log entry. Its members then pass the check
//     even if no client has written since.
//
// The check compares the wall clocks of the recovered node and of an old leader. It does not use this node's current
// clock, which may be wrong after a power cut.

// StopIfRecoveredWithout applies rule 1, and reports whether it has called OnRemoved. Call it once, when the node
// answers other nodes but no clients yet. It waits up to Timing.Hello for members that are silent.
func (m *Member) StopIfRecoveredWithout() bool {
	by := m.findMissedRecovery()
	if by == nil {
		return false
	}
	m.OnRemoved(describeRecovery(by, m.Dir.Path()))
	return true
}

// findMissedRecovery returns the response of a node that was recovered while this node was down, or nil.
func (m *Member) findMissedRecovery() *probe.Hello {
	var all probe.Results
	for _, member := range m.Raft.Members() {
		all = append(all, probe.Result{Member: member})
	}
	// The first such response ends the wait for the others, during which the old members could elect a leader.
	ctx, cancel := context.WithCancel(m.Context)
	defer cancel()
	found := make(chan *probe.Hello, len(all))
	var wg sync.WaitGroup
	for _, other := range all {
		if other.ID == m.ID {
			continue
		}
		wg.Go(func() {
			by := m.Others.Replacement(ctx, other.Member)
			if replaced(all, by) && by.RecoveredAt.After(m.LastAppendAtOpen) {
				found <- by
				cancel()
			}
		})
	}
	wg.Wait()
	close(found)
	return <-found
}

// describeRecovery says why the node with the data directory dir stops, and how to keep its data. by is the response of
// the recovered node.
func describeRecovery(by *probe.Hello, dir string) string {
	return fmt.Sprintf("the cluster was recovered from the data of %s and continues without this node (if that "+
		"recovery was a mistake, keep this node's data instead: stop all nodes, run dc_admin recover -data %s, start "+
		"this node, and then start the others empty)", by.Name(), shellescape.Quote(dir))
}
