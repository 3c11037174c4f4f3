// Package cluster manages a node's cluster membership: bootstrap, joining, promotion to voter, leadership transfer,
// address changes, leaving and removal.
//
// Each node runs one [Member], which performs the background duties, forwards membership requests to the leader, and
// executes them when it is the leader. The files that are named below state their invariants.
//
// # Identity
//
// A server ID identifies one lifetime of one data directory; see package serverid. Votes, Raft configurations and
// connections between nodes use server IDs, never addresses. So a node that takes over another node's address cannot
// respond in that node's place.
//
// The cluster ID serves only proxies; see package clusterid. Nodes do not need it to tell each other apart, because
// server IDs already do that, and a copied directory has its original's cluster ID.
//
// # Bootstrap and joining
//
// One node of a -cluster list, the founder, writes the first log entry after a majority of the list has promised to
// follow it (bootstrap.go).
//
// For any later node, the leader checks that it is allowed to join and is reachable, and adds it as a nonvoter
// (admission.go). Raft sends the node the log or a snapshot, and the leader promotes it once it has caught up
// (promotion.go). A standalone node that joins a cluster must discard its own data. It stops serving before it checks
// whether it has data, so that it cannot lose a write that arrives during the check.
//
// # Leaving and removal
//
// A node leaves in these steps, which raftstore.Store.Leave begins:
//
//  1. The node tells its proxies to switch to other nodes, and asks the leader to remove its server ID (leave.go). The
//     only member cannot leave.
//  2. The leader refuses to remove a voter unless a majority of the remaining voters is reachable (removal.go).
//  3. If the leaving node is the leader, it transfers its leadership, and repeats the request to the new leader.
//  4. The leader commits a Raft configuration without the node. No data need to move, because every member holds all
//     data.
//  5. The node records in node.json that it has left, and stops. It refuses to start from that directory again.
//
// "dc_admin remove" takes steps 2 and 4 for a node that is down. If that node returns, no leader contacts it, so it
// asks whether it is still a member (removed.go).
//
// # Nodes that are moved, copied or emptied
//
// A node that starts at a new address reports the address to the leader. If there is no leader, the members look for
// each other at every address that is in their flags or that a member has used.
//
// A copy of a data directory has the same server ID as the original. Each process has a random instance ID, by which
// nodes tell two such processes apart (copies.go).
//
// A member that has lost its data directory restarts with a new server ID. It learns its cluster from the members that
// still dial it under the old ID (emptied.go). That is an ordinary Raft connection, so it needs no cluster level.
//
// One -cluster list can produce two clusters, which merge if one of them has never stored anything (split.go).
//
// # Related packages
//
// Package raftnode decides when elections start, and package memberhealth when a leader hands over. Package recovery
// explains how a cluster is rebuilt without a quorum, and package divergence compares the members' states.
package cluster
