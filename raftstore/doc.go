// Package raftstore implements a durable, replicated cache on top of Raft and bbolt.
//
// A [Store] is one node of a cluster. It implements [store.Store], so any of the protocol servers can serve it. Each
// write is an entry in a Raft log, and is acknowledged only after a majority of the nodes has synced it to disk. Every
// node applies the log to its own bbolt file.
//
// A Store holds two kinds of data. A session is an entry of distcache's own protocol; see [Store.Add] and [Store.Get].
// A record is a key of the Redis or memcached protocol; see [Store.Put] and [Store.Load].
//
// # What a program needs
//
// A program that embeds a node needs only a few names from this package:
//
//   - [Config], [Open] and [Store.Close] start and stop the node. [Node] and [Certificates] configure a cluster.
//   - [Store.Add], [Store.Get], [Store.Remove] and [Store.Have] use sessions.
//   - [Store.Put], [Store.Load] and [Store.Erase] use records, and [Store.Read] and [Store.Commit] run transactions.
//   - [Store.Ready] says whether the node can serve. [Store.Done] and [Store.Err] say when and why it has stopped.
//   - [Store.Join] and [Store.Leave] change the membership, and [Store.Stepdown] prepares a shutdown.
//
// Most other names report on the node or maintain it, as the commands of dc_admin do. Package
// [github.com/distcache/distcache/raftstore/offline] has the tools for a stopped node, for key files and for backups.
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
// To follow a write through the source code, from Add to bbolt, start at sessions.go.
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
// and load all data. offline.Recover restarts a cluster that has permanently lost its quorum.
//
// Config.Seal turns on encryption at rest, which this package calls sealing. The cluster's level is the version of the
// formats that the cluster writes. It rises automatically once all members have been upgraded; see Config.HoldLevel.
package raftstore
