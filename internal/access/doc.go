// Package access decides what a client of a node may read and write.
//
// A [Policy] holds the cluster's rules, and is stored in the internal record internalkey.Access. A node's [Guard] keeps
// a recent copy of the policy. Each connection has a [Client], which turns the name in its certificate into [Rights].
// A Redis client may prove its name with a password instead (password.go).
// The Guard's [Accounts] record who is connected and what they have used, and decide nothing.
// All decisions are methods of Rights (rights.go). The servers ask for them where a client's request enters the node:
// package wire/server for distcache's own protocol, and packages keyspace and hub for Redis and memcached.
//
// # Which method to call
//
// The methods of Client differ in whether they block, and in how old the policy may be:
//
//   - [Client.Rights] waits for a confirmed policy. It is the default, and the only way to refuse a request for data.
//   - [Client.Current] and [Client.MaySend] never block, and may fail to decide. They are for the goroutine that reads
//     a connection or socket (wire/server, wire/sessiond, keyspace.Dispatch), which then leaves the request to Rights.
//   - [Client.Recent] waits briefly, and then uses a policy that may be outdated. It is only for requests that must
//     work without a leader, and touch no data and no other client: PING, INFO, memcached's stats, and the like.
//   - [Client.Latest] never blocks, and confirms nothing. It is for code that runs after one of the others, or after
//     the hub has confirmed the policy: filtering a reply, delivering events, and admitting a connection.
//
// # Invariants
//
//  1. Only nodes enforce the rules. A proxy passes on the refusals of the nodes. It has a Guard only for clients with
//     passwords, whose names the nodes never learn (proxyguard.go).
//  2. A request is checked against a policy that was current at most [Lease] before the check. A node that cannot
//     confirm its policy with the leader lets the request wait. So a node that has missed a change, or has no data
//     yet, does not serve by outdated rules. This costs no availability, because the request itself needs the leader.
//  3. A refused request has no effect. Its error is [wire.Denied], and the Guard logs and counts the refusal.
//  4. A reserved key is refused unless rights.go names it, so a new kind of internal record starts out protected.
//  5. Only the Guard's own methods write the policy's record. Only a proxy that checks passwords can read it.
//  6. The node checks a write again until it is applied, with [Guard.CheckWrite]. A server without a Guard gets no
//     service from a node that has rules; see [Guard.CheckServer].
//  7. A proxy checks the write of a client with a password again before each attempt, with [Clients.Recheck].
package access
