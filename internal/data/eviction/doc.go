// Package eviction is the policy by which a full store chooses the records to evict, and the writes to refuse. The
// replicated store and store.Memory share it. A victim is chosen in three steps:
//
//  1. The database that uses the most of the exceeded limit gives way (max-min fairness); see [Pool].
//     Test: TestNamedVictimsShareFairly.
//  2. Within that database, records with similar TTLs form a [Group], and the largest group gives way. So a
//     few locks or logins are safe beside a large cache, whether their TTLs are shorter or longer.
//     Tests: TestSmallGroupsSurviveACache, TestLoginsSurviveACacheWithASimilarTTL.
//  3. Of a sample of that group, the record with the longest idle time per use goes; see [Table]. This approximates
//     LRU, but a crawler's keys, which are used once, go before keys that have been used repeatedly.
//     Test: TestRepeatedUseOutweighsRecency.
//
// Plain LRU, FIFO and SIEVE have similar hit ratios, but evict idle logins and waiting jobs.
//
// Collections without a TTL are spared, because they hold jobs, or the tags by which a cache is invalidated. All other
// records are evictable.
//
// The replicated state machine depends on [Pool.Admits], [Pool.Allows] and [Group.Evictable], and on which records are
// Queues. A change of those needs a new cluster level. Only the leader runs everything else, which may change freely.
//
// The rules are frozen. A TTL cannot tell a login from a cache, so a new rule only moves the loss from one kind of site
// to another. Operators separate their applications by database instead; see docs/capacity.md.
//
// Expired items and most TLS sessions go before any record, and a collection is evicted as a whole; see share.go in
// package raftstore/internal/state. For evictions that a lack of disk space or memory causes, see capacity.go and
// memory.go in package raftstore/internal/replica.
//
// # Groups of TTLs
//
// A record is grouped by the TTL with which it was last written. The groups are bands, of which four form an octave
// (group.go). For example, PHP's logins have a TTL of 1,440 s. They are in the band from 1,280 to 1,535 s, and in the
// octave from 1,024 to 2,047 s. This table shows who loses keys if they share a database with a cache:
//
//	the cache's TTL             the cache is larger   the logins are larger
//	1,200 s (a shorter band)    the cache             both (*)
//	1,440 s (the same band)     both                  both
//	1,800 s (a longer band)     both (*)              the logins
//	300 s, or a day             the cache             the logins
//
// In the cases (*), the smaller group is safe while it is at most a tenth of the octave.
//
// The state file stores a record's expiry time, but not its TTL. A node that restarts derives the time of the write
// from the record's version, which follows the cluster's clock. In two cases, a record is instead grouped by its
// remaining TTL until it is rewritten:
//
//   - A restore writes all records again.
//   - "dc_admin recover" moves the versions about 13 months ahead of the clock. Until the clock has caught up, a node
//     that restarts cannot derive the time of a write.
//
// # Counting uses
//
// Reads and writes are uses, and idle time is measured in writes to the database (table.go). Above three quarters of a
// limit, the nodes report their reads to each other. The counts are kept only in memory, so a restart forgets them.
//
// A database's clock has 30 bits. It wraps after 12 days at 1,000 writes per second, so only differences are used. A
// record that has been idle for a whole lap looks recently used, and is evicted later.
//
// # Room above the limit
//
// A queue that has filled the store must not lock out everything else, so other data may then exceed the limit. [Pool]
// has the rules, which give this much room:
//
//   - a half of the limit for TLS sessions and the evictable records of other databases, together
//   - a tenth, within that half, for evictable records in the queue's own database, such as locks
//   - a tenth for the data that workers add while they take jobs
//   - a twentieth, within the workers' tenth, for new records of kept databases
package eviction
