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
// After that, reads use an LRU cache or the state file.
//
// # The state file
//
// The state file is a bbolt database with two buckets. The "sessions" bucket holds all items. Its keys are the expiry
// time in milliseconds and the sequence number, 8 big-endian bytes each; value.go describes its values. The "meta"
// bucket holds the format, the applied index and term, the log time, the last sequence number, the client sessions and
// their clock (clientsession.go), the generations in use (space.go), the version of each database's key set
// (keyset.go), the running hash (hash.go), the starts of recent terms (terms.go), the lead of the log time (lead.go)
// and the tombstones (tombstones.go). Every value except the format has a checksum.
//
// From level.OutOfLine on, an item of more than half a page is written to a nested bucket of its own, so that changes
// to its neighbors do not rewrite it. A file may mix both layouts, so read items only with package boltfile.
//
// An overwritten or deleted item stays in the file for up to a minute, marked by a tombstone (garbage.go).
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
package state
