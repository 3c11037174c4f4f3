//go:build !mutants

// Package mutant has a switch for each mechanism that "make sim-mutants" takes away, to show that the simulation
// notices. They are constants, and off: only a build with the tag "mutants" can turn one on.
package mutant

// What can be missing.
const (
	NoQuorumCheck       = false // a leader answers reads without asking a majority whether it still leads
	NoDeduplication     = false // a repeated request is applied again
	VoteByAddress       = false // votes are kept, and leaders compared, by address and not by server ID
	ReuseServerID       = false // a wiped node comes back under its former ID
	AnyVersion          = false // a condition on a record's version holds for any
	ExpireByLogTimeOnly = false // a session expires by the stamps of entries only, not by the leader's time
	NoComparison        = false // applied entries can be replaced, and members do not compare their states

	TrustOldReads   = false // a command that changes nothing is answered from a read made before it arrived
	OwnLevel        = false // a node that is catching up takes the level of its own state for the cluster's
	ForgetUnknown   = false // the proxy passes on a refusal of a write that an earlier attempt may have applied
	GoneWaiterPops  = false // a blocking command takes an item although its client has disconnected
	NoPhantomCheck  = false // a transaction that listed or counted keys commits although the set of keys changed
	RefuseShrinking = false // a full node also refuses changes that shrink a value
	UnorderedPipes  = false // pipelined commands on different keys take effect in any order
	NoReservations  = false // a transaction that keeps losing conflicts never gets its keys to itself
)
