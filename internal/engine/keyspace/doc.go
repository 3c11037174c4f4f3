// Package keyspace executes Redis and memcached commands as transactions on a store. A record is one Redis or memcached
// key with its value.
//
// The [Engine] uses optimistic concurrency control (Kung and Robinson, 1981). It reads records with their versions,
// runs a [Txn] on them, and commits the changes on condition that those versions are unchanged. After a conflict it
// runs the transaction again. So a transaction must have no side effects except through its [Tx], and must rebuild its
// response on every run.
//
// Transactions share reads and commits in two ways. Concurrent transactions that share a record form a batch, which one
// goroutine executes (flat combining, see package combiner). Consecutive commands of one connection form a group, which
// takes part in a batch as a single transaction (pipeline.go). So do blocked commands that are served together
// (chain.go). On a proxy or follower, a batch that needs several requests is sent to the leader's engine if possible
// (forward.go), where the same invariants apply.
//
// # Invariants
//
// Every optimization in this package must preserve these invariants. Together they make transactions strictly
// serializable.
//
//  1. The transactions of a batch take effect in order at one instant, the batch's linearization point. That instant
//     lies after the arrival of every transaction in the batch and before any of their responses.
//     Test: TestLateTxnValidatesAnOrdinaryRead.
//  2. Every record that a transaction has examined is in the batch's read set (entry.inReadSet), whether the
//     transaction then wrote, did not write, was rejected, or failed its WATCH. The whole read set is valid at the
//     linearization point. A record that was only prefetched is not in the read set, and no result may depend on it.
//     Test: TestLateTxnSeesAcknowledgedWrite.
//  3. If the batch writes, the linearization point is its commit, which has the read set as conditions.
//     Test: TestConsistentReads.
//  4. If the batch does not write, the linearization point is a read. The read that supplied the data qualifies only if
//     it was the only read, was not tentative, and began after all transactions had arrived. Otherwise the versions are
//     read again to validate the read set (batch.validate). A long read counts as one read (longread.go).
//     Test: TestConsistentReads.
//  5. No result is returned before the linearization point. If the commit or the validation fails, every transaction of
//     the batch is retried or gets the error, because its result may depend on changes that were never stored.
//     Test: TestFailedCommitFailsItsWholeBatch.
//  6. A transaction is retried only if its changes were certainly not applied. An unknown outcome is reported as
//     [wire.Disconnected], and so is a partly applied commit. If no commit was sent, the error is [ErrNotExecuted]
//     (outage.go). Tests: TestPartialCommitIsAnUnknownOutcome, TestCommitAfterOutdatedRead.
//  7. The commands of one connection take effect in the order in which they were sent. If the store does not respond
//     to a write, the commands that have already arrived behind it are not executed.
//     Tests: TestPipelineTakesEffectInOrder, TestNothingOvertakesAWriteInDoubt.
//  8. A transaction that keeps losing conflicts eventually gets exclusive access to its records (retry.go).
//     Test: TestSlowTxnDoesNotStarve.
//  9. The pages of a large collection are immutable and have no conditions: the version of their root stands for all
//     of them. So reading a page, from the store or from the cache, does not affect the linearization point.
//     Test: TestCostOfOneElement.
//  10. A missing page is a conflict if the read set has changed, and damage otherwise (pages.go).
//     Tests: TestReadDuringPageReplacement, TestLostPageIsReported.
//  11. A root becomes visible only together with all of its pages. The commit that stores a root deletes the pages
//     that the root no longer reaches, or replaces the whole tree (pagecommit.go). Test: TestCostOfOneElement.
//  12. No result depends on a run that has skipped the read of a record or page (scout.go, scoutpages.go).
//     Tests: TestScoutingAlongAChain, TestTransactionReadsPagesTogether.
//  13. A message is a write: it is published exactly if its transaction's changes are committed, and a rollback takes
//     it back. A commit lists messages and changed records in the order of their first writes, so watchers never see
//     a message before an earlier change. Several changes of one record in a commit make one event (messages.go).
//     Keyspace notifications are like messages: each is kept, in order (notifications.go). Test: TestMessagesAreWrites.
//  14. A change of only the expiry is a write like any other, although it may be committed without the value
//     (touch.go). Test: TestTouchFailsAWatch.
//  15. A tentative read may return outdated records. No result, not even an error, rests on it until a commit or a
//     validation has confirmed the read set (tentative.go). Test: TestOutdatedValueCausesNoMemoryError.
//
// # Optimizations
//
// These mechanisms reduce conflicts and round trips. Each file or package says why its mechanism is safe.
//
//   - Batches: concurrent transactions with a common record share one read and one commit (invariants 1 to 5).
//   - Groups: so do the consecutive commands of one connection (pipeline.go).
//   - Forwarding: the leader executes a command that would need several requests (package forward).
//   - Group commit delay: the next forwarded batch of a shared key waits briefly for the clients of the previous batch
//     (package groupcommit). That affects only timing.
//   - Shared reads: single reads of different connections share a store call (shared.go, merge.go).
//   - Cached records: a proxy does not forward a transaction whose records are in its cache (cached.go).
//   - Read-ahead: one request fetches the omitted values of a group's following commands (readahead.go).
//   - Tentative reads: the leader skips the quorum check for a batch that is expected to write (tentative.go).
//   - Scouting: a trial run finds the records and pages that a long transaction needs (scout.go).
//   - Turns and reservations: after conflicts, writers of the same records take turns. That affects only timing
//     (retry.go).
//   - Repeated reads: the retry of a long transaction that only reads gets all its records at once (repeatedread.go).
//
// Commands that need only one linearizable request bypass transactions: those that are a store.Request (command.go),
// and reads of many strings (loadall.go, loadgroup.go). Each still follows its connection's earlier commands.
//
// # Exceptions
//
// A single transaction that only writes may exceed the limits of one commit. Its pieces are staged, and applied
// together. On a store that cannot stage them, they are committed one by one, which is not atomic (pieces.go).
//
// A legacy store is a store that is not a [store.Keyspace], or a proxy for such a store. It holds only strings in
// database 0, and writes them one at a time (legacy.go). What a store supports is decided in features.go.
package keyspace
