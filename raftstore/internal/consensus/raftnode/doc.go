// Package raftnode is the only owner of a *raft.Raft. It offers the store what the store needs from Raft, in the
// store's own terms: proposing entries ([Node.Propose]), the leader ([Node.Leader], [Node.LeaderChanged]), the
// members ([Node.Members]) and membership changes, snapshots, and figures for the status.
//
// The package works around hashicorp/raft 1.7.3 in the following points. Each line has the symptom, the library's issue
// or the section of the Raft thesis, the file, and the test that fails without the workaround.
//
//   - A future never ends when Raft is shut down while an entry is on its way to the state machine: Node.await;
//     node.go; TestNothingWaitsForAStoppedNode.
//   - Raft panics when it can't read its log or write its term: startRaft here, and package raftlog, which ends the
//     goroutine instead; TestStartOnABrokenDisk.
//   - A node that dies while it writes a cluster's first entry can never write it: undoBootstrap in node.go;
//     TestBootstrapWasCutOff.
//   - A leadership transfer waits for the leader's own disk, or begins and does not end (hashicorp/raft#696):
//     handover.go; TestSlowLeaderHandsOver in raftstore.
//   - A heartbeat waits for the follower's disk; the library's fast path changes the term outside Raft's main loop
//     (hashicorp/raft#695): package peernet, heartbeat.go; TestFollowersWaitForTheirDisks in raftstore.
//   - A leader that was replaced answers nobody until it has stored the new term: awaitWhileLeader in propose.go, following in
//     handover.go; TestSlowLeaderHandsOver in raftstore.
//   - Replication to a node that has refused entries can wait for ever for room in its pipeline: package peernet, pass
//     in append.go; TestRefusalEndsThePipeline.
//   - Raft waits for a hung disk for ever (hashicorp/raft#503): package raftlog; TestLeaderGivesUpWithItsDisk in
//     raftstore.
//   - Raft retries a node that was down less and less often, in the end every ten seconds: package peernet, health.go;
//     TestSilentNodeGetsNoEntries.
//   - Raft reads as many entries for each request as it may have, however large they are: package peernet, fit in
//     append.go; TestLargeEntriesForAFollowerThatIsBehind in raftstore.
//   - Votes are kept by address, so that two nodes that exchange addresses can both lead in one term: package peernet,
//     EncodePeer; TestVotesAreKeptByID in raftstore.
//   - A voter refuses a candidate that is not a voter by the voter's configuration, even if a later configuration makes
//     the candidate a voter (thesis, section 4.1): admit.go; TestVoteForOneNotKnownToVote in raftstore.
//   - Any node may tell another node to take over leadership: admit.go; TestWhoHandsOver in raftstore.
//   - A leader whose process is gone is replaced only after one or two heartbeat timeouts: election.go;
//     "make bench-failover".
//   - An installed snapshot leaves conflicting entries in the log, and the index and term of the last one in memory
//     (thesis, figure 5.3): machine.go, and Settle in package raftlog; TestSnapshotOverConflictingEntries in raftstore.
//   - Raft replaces entries that were applied, if a leader lacks them after disks were rolled back: conflict.go;
//     TestRollback in raftstore.
//   - Raft writes an entry to its own disk before it sends it (thesis, section 10.2.1): package raftlog;
//     TestUnsyncedLeader.
//   - Raft logs the same message about an unreachable node many times a second, logs ordinary events as errors, and
//     uses keys that a log line has already: logger.go; TestRaftLinesHaveEachKeyOnce.
//
// The race detector may report that updateLastAppended reads a peer while startStopReplication writes it: an answer
// arrives while the leader changes that member's address. Only the ID is used, which stays the same. Tests that
// change addresses therefore run without the race detector.
package raftnode
