// Package state implements raftstore's replicated state machine. It applies committed Raft log entries and returns
// their results. It reads no clock and uses no network, so all replicas that apply the same entries reach the same
// state.
//
// # Terms
//
//   - An item is a session (an entry of distcache's own protocol) or a record (a Redis or memcached key).
//   - A namespace is the set of all sessions, one database of records, or the pages of one database's large
//     collections. Pages are stored like records, but belong to the record that is their root (trees.go).
//   - Staged items are not visible yet. A restore stages whole namespaces (replace.go), and a transaction stages
//     temporary copies of large collections (staging.go) or the pieces of a large commit (pieces.go).
//   - To touch a record is to change only its TTL (touch.go).
//   - Log time is the highest timestamp of any applied entry, in Unix milliseconds. Items expire by log time.
//   - Sealed data is encrypted at rest; see package seal.
//   - The level is the cluster's format level; see package level.
//
// # In memory
//
// Each namespace has an index from ID to expiry time and sequence number, and a min-heap by expiry time for expiration
// and eviction. Records also have a hash order for SCAN (scan.go). An item's data stays in memory until it is flushed.
// After that, reads use an LRU cache or the state file. An index releases the slots of deleted items (shrink.go). The
// cache, the unflushed data, a flush and the change feed shrink when the indexes leave little memory (held.go).
//
// # The state file
//
// The state file is a bbolt database with two buckets. The "sessions" bucket holds all items. Its keys are the expiry
// time in milliseconds and the sequence number, 8 big-endian bytes each; value.go describes its values. The "meta"
// bucket holds the format, the applied index and term, the log time, the last sequence number, the client sessions and
// their clock (clientsession.go), the generations in use (space.go), the version of each database's key set
// (keyset.go), the running hash (hash.go), the starts of recent terms (terms.go), the clock skew (skew.go)
// and the tombstones (tombstones.go). Every value except the format has a checksum.
//
// These keys of the meta bucket exist only from a certain level on: "key sets", "running hash", "terms" and the
// tombstones from level 11, "cluster" from 12, "sum" and "members" from 14, and "lead" from 16.
//
// From level.OutOfLine on, an item of more than half a page is written to a nested bucket of its own, so that changes
// to its neighbors do not rewrite it. Such an item takes whole pages, and one damaged leaf hides about 70 of them. A
// file may mix both layouts, so read items only with package boltfile. An item changes its layout when it is rewritten
// or compacted.
//
// The order of the keys means that new items are appended, and expired items are deleted in order. An overwritten or
// deleted item lies on a random page, so it stays in the file for up to a minute, marked by a tombstone (garbage.go).
// These dead items may take as much space as the live items up to 64 MiB, or half as much if that is more, but at most
// 256 MiB. A restart reads them without indexing them, and backups and audits skip them.
//
// # Opening a large file
//
// A file that exceeds a quarter of the memory is validated in the order of its pages; see package boltfile. If its
// pages in use exceed that size, flushes also store bbolt's freelist (freelist.go). Without that list of the free
// pages, a start takes up to three more disk requests per 4 KiB in use. The list is missing:
//
//   - from a state file on a nearly full disk
//   - from a state file that was written with four times as much memory as its pages in use take, which includes the
//     copy that a joining node gets from a larger leader
//   - from a state file with leaked pages (unlink.go)
//   - from a fragmented state file, until the node stops cleanly or is compacted
//   - from a bolt Raft log after a crash
//
// # Generations
//
// One log entry can empty or replace a namespace of any size. The items of a namespace share a generation number, the
// upper bits of their sequence numbers, and the entry switches the namespace to another generation (space.go). Items of
// retired generations are invisible and are deleted incrementally (sweep.go). A restore stages its items in separate
// generations until all have arrived (replace.go).
//
// # Eviction
//
// evict.go selects the rules for the cluster's level. victims.go has the current rules, and share.go accounts for the
// usage. The files whose names begin with legacy_ serve only older levels.
//
// # Events
//
// Each change also adds an event to the change feed, which is kept only in memory (events.go).
//
// # Durability
//
// Apply changes only memory (apply.go). A background flusher writes all changes since the last flush, together with the
// applied index, in one fsynced transaction (flush.go). The Raft log serves as the write-ahead log: after a crash the
// state file is consistent as of its applied index, and Raft replays the rest. Apply skips entries that the file
// already contains.
//
// The number of changes in a flush is limited by the memory (flushlimit.go). With pages of 4 KiB, the limit is about
// 7,000 changes in a container of 256 MiB, and 59,000 in one of 2 GiB. A flush cannot divide a log entry, so one
// transaction that stores tens of thousands of tiny keys with randomized TTLs still needs up to two pages of memory per
// key. So does the deletion of a large collection on a nearly full disk, per page of the collection.
//
// # Snapshots
//
// The state file is always a valid Raft snapshot, so taking a snapshot copies no data; see package snapstore. If a
// follower needs truncated log entries, the leader streams its state file from one read transaction, and the follower
// installs the file by renaming it (snapshot.go). If that fails before anything has changed, the follower abandons the
// snapshot and carries on. After a later failure, it stops. If the snapshot's indexes do not fit beside the old
// indexes, the follower validates the file without them (fingerprints.go), drops the old indexes, and reads it again.
//
// Writes grow the state file while a snapshot or a backup reads it, so a slow reader may be aborted (slowreader.go).
//
// # Compaction
//
// A compaction copies the state file while the machine keeps serving, and then renames the copy over the original
// (compact.go). It has these steps:
//
//  1. The first pass copies the items, except those of retired generations (copy.go).
//  2. The changes that flushes have made meanwhile are copied in rounds (catchup.go).
//  3. The copy replaces the file only if both have the same keys (copycheck.go).
//
// If the state file is a symbolic link, the copy is made beside the link's target, and replaces that target. A node
// also compacts a fragmented file by itself (fragmentation.go, defragment.go).
//
// # Counters that wrap or end
//
//   - Generation numbers have 16 bits. They wrap after 65,534 flushes of a database, which is 45 days at one per
//     minute. A database with large collections takes two numbers per flush, and a restore takes up to 129. Numbers in
//     use are skipped, and an entry may have to wait for the sweep (wraparound.go).
//   - Record versions have 48 bits. They follow the clock until 2109, and then count only writes (space.go).
//   - Key rings have numbers of 8 bits (keyrings.go), so a node tells 254 rings apart between two restarts. It still
//     decrypts with later rings, but miscounts their items, and does not write such a ring back to the key file. A
//     restart renumbers the rings.
//   - The log time ends in the year 10889; see entry.LastStamp.
//   - Raft indexes and terms, and the request numbers of client sessions, have 64 bits. They last for 500,000 years at
//     a million per second.
package state
