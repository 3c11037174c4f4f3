// Package eviction is the policy by which a full store chooses the records to evict, and the writes to refuse. The
// replicated store and store.Memory share it. A victim is chosen in three steps:
//
//  1. The database that uses the most of the exceeded limit gives way (max-min fairness); see [Pool].
//  2. Within that database, records with similar TTLs form a [Group], and the largest group gives way. So a
//     few locks or logins are safe beside a large cache, whether their TTLs are shorter or longer.
//  3. Of a sample of that group, the record with the longest idle time per use goes; see [Table]. This approximates
//     LRU, but a crawler's keys, which are used once, go before keys that have been used repeatedly.
//
// Plain LRU, FIFO and SIEVE have similar hit ratios, but evict idle logins and waiting jobs.
//
// Collections without a TTL are spared, because they hold jobs, or the tags by which a cache is invalidated. All other
// records are evictable.
//
// The replicated state machine depends on [Pool.Admits], [Pool.Allows] and [Group.Evictable], and on which records are
// Queues. A change of those needs a new cluster level. Only the leader runs everything else, which may change freely.
package eviction
