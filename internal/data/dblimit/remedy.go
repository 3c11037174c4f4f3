package dblimit

import "fmt"

// These are the ways to raise a limit of the cluster, as [Database.Evicting] and [Database.Refusing] give them.
const (
	RaiseSessions = "raise -sessions on every node"
	RaiseMaxBytes = "raise -max-bytes on every node if the disks have room"
	EnlargeDisks  = "enlarge the disks"
)

// DescribeDiskLimit says what happens when the data have outgrown the disks, and what to do. hasLimit is true if the
// operator has limited the whole cluster.
func DescribeDiskLimit(hasLimit bool) string {
	const remedy = EnlargeDisks + ", or give the cache a lower limit with dc_admin limit"
	if hasLimit {
		return "writes evict keys: " + remedy
	}
	return "TLS sessions and limited databases give way, and writes will soon be refused: " + remedy
}

// MemoryFlushRemedy follows the advice to run "dc_admin limit DB -allow-flush". A server with -memory has no limits per
// database, and a proxy cannot always tell such a server from a node, so the advice covers both.
const MemoryFlushRemedy = " (if dc_server runs with -memory, start it and its proxies with -allow-flush instead)"

// LowerLimitRemedy follows the way to raise a limit of the cluster in [Database.Evicting], if the database db still has
// keys.
func LowerLimitRemedy(db uint8) string {
	return fmt.Sprint(", or, if the database is a cache, give it a lower limit with dc_admin limit ", db)
}
