// Package keyspace executes the commands of the Redis and memcached protocols as transactions on a store.
//
// The [Engine] uses optimistic concurrency control (Kung and Robinson, 1981). It reads records with their versions,
// runs a [Work] on them, and commits the changes on condition that those versions are unchanged. After a conflict it
// runs the work again. So a work must have no effect except through its [Tx], and must rebuild its response each time.
//
// Works share reads and commits in two ways. Concurrent works on the same records form a batch, which one goroutine
// executes for all of them (flat combining, see package turns). Consecutive commands of one connection form a group,
// which takes part in a batch as a single work (pipeline.go).
//
// # Invariants
//
// Every shortcut in this package must keep these. Together they make transactions strictly serializable.
//
//  1. The works of a batch take effect in order at one instant, the batch's linearization point. That instant lies
//     after the arrival of every work in the batch and before any of their responses.
//  2. Every record that a work has looked at is in the batch's read set (entry.needed), whether the work then changed
//     something, changed nothing, was refused, or failed its WATCH. The whole read set is valid at the linearization
//     point. A record that was only prefetched is not in the read set, and nothing may be concluded from it.
//  3. If the batch changes something, the linearization point is its commit, which has the read set as conditions.
//  4. If the batch changes nothing, the linearization point is a read. The read that supplied the data qualifies only
//     if it was the only read and began after all works had arrived. Otherwise the versions are read again to validate
//     the read set (batch.validate).
//  5. No result is handed out before the linearization point. If the commit or the validation fails, every work of the
//     batch runs again or gets the error, because its result may depend on changes that were never stored.
//  6. A work runs again only if its changes were certainly not applied. An unknown outcome is reported as
//     [wire.Disconnected], and so is a commit that was applied in part.
//  7. The commands of one connection take effect in the order in which they were sent. If the outcome of a write is
//     unknown, the commands that have already arrived behind it are not executed.
//  8. A work that keeps losing conflicts eventually gets its records to itself (retry.go).
//
// # Exceptions
//
// A single work that exceeds the limits of one commit is not atomic in two cases. If it only stores, it is committed in
// pieces. If it only reads, its reads are not validated against each other; each is still made after its arrival.
//
// A store that is not a [store.Keyspace], and a cluster that still has a node of the first release, hold only strings
// in database 0 and change them one at a time (old.go).
package keyspace
