// Package divergence detects members whose state differs from the rest of the cluster, like etcd's corruption check.
//
// Raft assumes that a disk never loses data after an fsync. A VM or disk snapshot, a bug or faulty hardware can break
// that assumption. There are three kinds of evidence:
//
//   - A leader's log lacks an entry that a member has applied (leader.go). Members check that once per second, and
//     package raftnode refuses every Raft request that contradicts an applied entry.
//   - The running hashes of the applied entries differ at one log index (hash.go), which reveals different entries with
//     the same index and term. Members compare them once per second, and with each read index.
//   - The digests of all keys and values differ at one log index (verify.go), which reveals any other difference.
//     Members compare them on "dc_admin verify".
//
// The node that detects a difference may be the correct node, because a node whose entries differ from the majority's
// can win an election. So the rules are:
//
//  1. A node stops only by its own decision, based on responses to its own requests. No incoming request can stop it.
//  2. A node stops only if a majority of the voters, not counting itself, contradicts it. Members whose hashes or
//     digests differ from each other do not add up to a majority.
//  3. Without such a majority no node stops, and the members that see the difference report it.
//  4. A difference stays reported until the member agrees again or is removed, even while the member is unreachable.
//  5. Nothing is written to the Raft log, except for one entry per verification.
//
// A node that stops records the reason in node.json, and refuses to start until "dc_admin rejoin" or "dc_admin recover"
// has run. A follower that differs from its leader, but need not stop, is not ready.
//
// # Limits
//
//   - A node that has applied a different entry under the same index and term can serve reads from its diverged state
//     until the next comparison.
//   - A node refuses a snapshot from a different history, by the snapshot's list of the last 256 Raft terms; see
//     terms.go in package state. If that list does not reach back far enough, the snapshot replaces a diverged state
//     without any report.
package divergence
