// Package state is the replicated state machine of raftstore: bytes of committed log entries in, results out. It reads
// no clock and knows no network, so every replica that applies the same entries holds the same sessions.
//
// # In memory
//
// For each namespace (sessions, and each database of records) an index from id to expiry and sequence number, and a
// heap in order of expiry, for expiring and evicting. Records have a second order, for SCAN (scan.go). An item's data
// stay in memory until they have been flushed; reads go to the file, through the page cache, after that.
//
// # In the file
//
// One bbolt file with two buckets: sessions, which has all items, keyed by expiry (8 bytes, big-endian ms) and sequence
// (8 bytes), the value being as value.go has it; and meta: format, applied index and term, last stamp, last sequence,
// the recorded results of each client session, the clock by which client sessions are forgotten, the version of
// each database's key set (keyset.go), the running hash (hash.go), and the starts of recent terms (terms.go). Each
// record but the format has a checksum.
//
// A namespace is emptied or replaced by one log entry, however much it has: its items have a generation in common, the
// upper bits of their sequence numbers, and the entry says which generation counts (space.go). Items of others are not
// there, and are deleted piece by piece. What a restore brings has a generation of its own until all has come
// (replace.go).
//
// Apply changes memory only. A flusher writes all that changed since the last flush, with the applied index, in one
// synced transaction. The Raft log is the write-ahead log of it all: after a crash the file holds a consistent state at
// its applied index, and the log replays the rest; Apply skips the entries that the file already holds.
package state
