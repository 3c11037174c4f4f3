//go:build !mutants

// Package mutant has switches for mutation testing. Each switch disables one safety mechanism, and "make sim-mutants"
// checks that the cluster simulation detects the resulting bug. In normal builds the switches are false constants; only
// a build with the tag "mutants" can turn one on.
package mutant

// Each switch, when true, injects the bug described next to it.
const (
	NoQuorumCheck       = false // a leader serves reads without confirming its leadership with a quorum
	NoDeduplication     = false // a retried write is applied twice
	VoteByAddress       = false // Raft votes and leaders are identified by address instead of server ID
	ReuseServerID       = false // a node whose disk was wiped rejoins with its old server ID
	AnyVersion          = false // a compare-and-swap succeeds whatever the record's version is
	ExpireByLogTimeOnly = false // cache entries expire by Raft log timestamps only, ignoring the leader's clock
	NoComparison        = false // applied Raft log entries can be overwritten, and nodes do not compare their states

	TrustOldReads   = false // a read-only command is served from data read before the command arrived
	OwnLevel        = false // a lagging node assumes that its own format level is the cluster's
	ForgetUnknown   = false // the proxy reports a write as rejected although an earlier attempt may have applied it
	GoneWaiterPops  = false // a blocking command pops an item although its client has disconnected
	NoPhantomCheck  = false // a transaction that listed or counted keys commits although the set of keys changed
	RefuseShrinking = false // a full node also refuses changes that shrink a value
	UnorderedPipes  = false // pipelined commands on different keys take effect in any order
	NoReservations  = false // a transaction that keeps losing conflicts never gets exclusive access to its keys
)
