// Package raftstore implements a durable, replicated cache on top of Raft and bbolt.
//
// A [Store] is one node of a cluster. It implements [store.Store], so any of the protocol servers can serve it. Each
// write is an entry in a Raft log, and is acknowledged only after a majority of the nodes has synced it to disk. Every
// node applies the log to its own bbolt file.
//
// A Store holds two kinds of data. A session is an entry of distcache's own protocol; see [Store.Add] and [Store.Get].
// A record is a key of the Redis or memcached protocol; see [Store.Put] and [Store.Load].
//
// # Starting a cluster
//
// A standalone node needs only a directory, and opens no port:
//
//	s, err := raftstore.Open(raftstore.Config{Dir: "/var/lib/distcache"})
//
// To form a cluster, set Config.Peer on every node. Then either start all nodes with the same Config.Cluster, or add
// nodes to a running node with Config.Join or [Store.Join]. [Certificates] secures the connections between nodes.
// [Store.Leave] and [Store.RemoveNode] shrink a cluster.
//
// # Writes
//
// Any node accepts writes and forwards them to the leader. The leader combines concurrent writes into one log entry
// (group commit). Each write carries a request ID. If leadership changes while a write is in flight, the node retries
// with the same ID, and the write is applied only once (client sessions; Raft thesis, section 6.3).
//
// A write that fails with [wire.Disconnected] has an unknown outcome: it may still be applied.
//
// # Reads
//
// Reads are linearizable unless Config.Reads selects a weaker mode. The leader confirms with a quorum that it is still
// the leader, and then reads its own state (read index; Raft thesis, section 6.4). A follower asks the leader for its
// read index. The follower serves the read itself if it has applied exactly that much of the log, and otherwise
// forwards the read to the leader. Concurrent reads share these round trips.
//
// # Operations
//
// [Store.Status], [Store.Members] and [Store.Metrics] report on a running node. [Store.Backup] and [Store.Restore] save
// and load all data. [Recover] restarts a cluster that has permanently lost its quorum.
//
// Config.Seal turns on encryption at rest, which this package calls sealing. The cluster's level is the version of the
// formats that the cluster writes. It rises automatically once all members have been upgraded; see Config.HoldLevel.
package raftstore
