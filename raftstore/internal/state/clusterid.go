package state

import "github.com/distcache/distcache/internal/routing/clusterid"

// The cluster ID is part of the replicated state from level.ClusterID on. Its invariants are:
//
//  1. While the state has no ID, the leader adds an entry.Identify operation with a random ID to its log entries. The
//     first such operation sets the ID, and all later ones do nothing.
//  2. Only a recovery from quorum loss takes the ID away. It keeps the ID as the predecessor, and rule 1 then gives the
//     recovered cluster a new ID.

// clusterKey is the key of the clusterIDs in the meta bucket.
var clusterKey = []byte("cluster")

// clusterIDs holds the cluster's ID, and the ID of the cluster from whose data it was recovered. Either may be 0.
type clusterIDs struct{ id, predecessor uint64 }

// encode returns the stored form of c, or nil if both IDs are 0.
func (c clusterIDs) encode() []byte {
	if c == (clusterIDs{}) {
		return nil
	}
	return appendIntegers(nil, c.id, c.predecessor)
}

// assign gives the cluster the ID id, unless it already has an ID.
func (c *clusterIDs) assign(id uint64) {
	if c.id == 0 {
		c.id = id
	}
}

// succeed is called for a recovery from quorum loss. It keeps the cluster's ID as the predecessor, and clears the ID,
// so that the leader proposes a new one.
func (c *clusterIDs) succeed() {
	if c.id != 0 {
		c.id, c.predecessor = 0, c.id
	}
}

// ClusterID returns the cluster's ID, and the ID of the cluster from whose data it was recovered. Either may be 0.
func (m *Machine) ClusterID() (id, predecessor clusterid.ID) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return clusterid.ID(m.c.cluster.id), clusterid.ID(m.c.cluster.predecessor)
}

// Unused reports whether the cluster has never stored anything, as of the last applied entry. Deleting data does not
// make a cluster unused again, because the version counter never decreases.
func (m *Machine) Unused() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.c.seq == 0
}
