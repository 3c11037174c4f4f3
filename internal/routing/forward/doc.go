// Package forward lets a proxy or follower, the sender, have commands executed by the leader's transaction engine. A
// command that reads before it writes then takes one round trip, and the commands of all senders share commits instead
// of conflicting. This package has the messages and interfaces; keyspace/forward.go and keyspace/executor.go use them.
//
// # Invariants
//
//  1. A request has a request ID from the sender's client session (Raft thesis, section 6.3). EXECUTE is sent at most
//     once per ID, so its response says for certain what the request has done.
//     Tests: TestReplyOutlivesTheLeader, TestSettleCancelsForGood.
//  2. If the request writes, its ID and its encoded results, the reply, are part of the commit. The state machine
//     applies that commit only if the ID has no result yet, and then stores the reply as the result.
//     Tests: TestReplyIsStoredWithItsWrite, TestWritesThatCancelOutStoreTheirReplies.
//  3. A sender that gets no response sends SETTLE with the same ID, to any node and as often as necessary. SETTLE is a
//     write that changes no data. If it reaches the Raft log first, it becomes the ID's result, which cancels the
//     request for good. Otherwise it returns the stored reply.
//     Tests: TestReplyOutlivesTheLeader, TestSettleCancelsForGood.
//  4. The sender executes a command itself only if the request was never sent, was declined, or was canceled. The
//     leader declines only if nothing of the request was committed or can still be.
//     Tests: TestUnknownOutcomeIsNotDeclined, TestFailedSettleLeavesFollowerInDoubt,
//     TestFailedSettleLeavesProxyInDoubt.
//  5. The leader declines whatever would give another result than at the sender, including all of its own limits.
//     The exception is the clock: a script sees the leader's time.
//     Tests: TestLeadersLimitsCauseNoRefusal, TestCommandWithCorrectionIsDeclined.
//  6. The leader declines a request that arrives late, as after a pause. Its client may have given up.
//     Test: TestLateRequestIsNotExecuted.
//  7. A stored reply is encrypted under a random key that comes with the request and is never stored. So it is
//     unreadable once the sender has finished the request, whether or not the cluster has a seal key.
//     Tests: TestEachReplyHasItsOwnKey, TestStoredReplyNeedsItsKey.
//  8. Forwarding never bypasses a wrapper of a store; see [SenderOf]. Test: TestForwardingDoesNotBypassAWrapper.
package forward
