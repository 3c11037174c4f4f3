// Package access decides what a client of a node may read and write.
//
// A [Policy] holds the cluster's rules, and is stored in the internal record internalkey.Access. A node's [Guard] keeps
// a recent copy of the policy. Each connection has a [Client], which turns the name in its certificate into [Rights].
// All decisions are methods of Rights (rights.go). The servers ask for them where a client's request enters the node:
// package wire/server for distcache's own protocol, and packages keyspace and hub for Redis and memcached.
//
// # Invariants
//
//  1. Only nodes enforce the rules. A proxy has no Guard, and passes on the refusals of the nodes.
//  2. A request is checked against a policy that was current at most [Lease] before the check. A node that cannot
//     confirm its policy with the leader lets the request wait. So a node that has missed a change, or has no data
//     yet, does not serve by outdated rules. This costs no availability, because the request itself needs the leader.
//  3. A refused request has no effect. Its error is [wire.Denied], and the Guard logs and counts the refusal.
//  4. A reserved key is refused unless rights.go names it, so a new kind of internal record starts out protected.
//  5. No client can read or change the policy's record. Only [Guard.Change] writes it.
//  6. The node checks a write again until it is applied, with [Guard.CheckWrite]. A server without a Guard gets no
//     service from a node that has rules; see [Guard.CheckServer].
package access
