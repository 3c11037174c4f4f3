package raftnode

import "github.com/hashicorp/raft"

// Entries that are sent again
//
// A leader repeats entries if it has missed the response, and a new leader replaces its predecessor's entries. Unless
// such a request follows the follower's last entry, hashicorp/raft looks for the preceding entry only in the log. If a
// snapshot has replaced that entry, Raft rejects the request. The leader falls back to its snapshot, sends the same
// entries after it, and so never gets an acknowledgement.
//
// A follower therefore skips the entries that it knows to be committed, as etcd does, and turns off Raft's consistency
// check (thesis, section 3.5) for the rest. That check proves that both logs are equal up to the preceding entry. Here
// the proof comes from the position P of the last entry that Raft has passed to the fsm, or skipped for a snapshot:
//
//  1. P is committed, and this node's log or snapshot holds everything up to P durably. Both facts stay true, however
//     long the request waits for Raft.
//  2. Raft still rejects a request of an older term. Every other sender has all committed entries (Leader Completeness,
//     thesis, section 3.6), so its log equals this node's log up to P.
//  3. Node.checkApplied has refused the request if any of its positions contradicts P, which is possible only after
//     disks were rolled back. For a request that reaches P, this is the same comparison of terms that Raft would make.
//  4. Raft still compares each entry after P with its log, and replaces the entries that conflict.
//  5. The check is off only if the log goes beyond P. Raft must then read the request's first entry from the log. If a
//     newer snapshot has deleted the log meanwhile, that read fails, so the request cannot leave a gap in the log.
//  6. The commit index never passes the request's last entry; see Node.admits.
//
// Raft 1.7.3 uses PrevLogEntry and PrevLogTerm only for this check, and omits the check if PrevLogEntry is 0. A request
// without remaining entries becomes a heartbeat, whose response depends only on the term. By rules 1 and 2, the leader
// may count that response as an acknowledgement of its entries.

// skipCommitted removes the entries up to the position committed from req, and makes Raft accept the rest without
// looking for their preceding entry. The parameter last is Raft's last index. The caller must have read last before
// committed, because a new snapshot raises last without adding to the log.
func skipCommitted(req *raft.AppendEntriesRequest, committed position, last uint64) {
	if len(req.Entries) == 0 || req.PrevLogEntry > committed.index {
		return
	}
	known := min(committed.index-req.PrevLogEntry, uint64(len(req.Entries)))
	req.Entries = req.Entries[known:]
	if len(req.Entries) > 0 && last <= committed.index {
		req.PrevLogEntry, req.PrevLogTerm = committed.index, committed.term // Raft has this position in memory.
		return
	}
	req.PrevLogEntry, req.PrevLogTerm = 0, 0
}
