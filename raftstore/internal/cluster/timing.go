package cluster

import "time"

// Timing holds the membership intervals and timeouts that users cannot configure.
type Timing struct {
	Tick   time.Duration // Tick is the interval of the background membership loop.
	Hello  time.Duration // Hello is the timeout for a hello request to another node.
	Change time.Duration // Change is the timeout for committing a membership change.
	// Leaderless is how long a node goes without a leader before it asks whether it is still a member.
	Leaderless time.Duration
	Join       time.Duration // Join is the delay between failed attempts to join a cluster.
	// JoinTimeout is how long an admitted node waits for the Raft log before it repeats its join request.
	JoinTimeout time.Duration
	// DryRun is the timeout for asking a cluster whether it would admit this node.
	DryRun time.Duration
	// Agreement is how long a node refuses to join another cluster after it has told a second node, in a dry run, that
	// the second node may join it. The second node's real join request follows immediately.
	Agreement      time.Duration
	BootstrapRetry time.Duration // BootstrapRetry is the delay between attempts to bootstrap a cluster.
	// BootstrapTimeout is how long a new node waits for all nodes of the -cluster list before it bootstraps with only a
	// majority. It is also how long a node waits for a response from the node with which it has agreed to bootstrap.
	BootstrapTimeout time.Duration
	// Replace is how long a member must be unreachable before a node at another address may take its name. It is longer
	// than a restart takes.
	Replace time.Duration
	// Promotion is how long the leader waits for an unreachable voter to store the previous promotion before it
	// promotes the next node. The wait is bounded so that the cluster can grow or be repaired while a voter is down.
	Promotion time.Duration
	// Level is how often members are polled for the format level that they support. Polling is faster just after a
	// leader change, so that a new cluster reaches the newest level as soon as it starts serving.
	Level time.Duration
}

// DefaultTiming returns the values used in production. Simulations use other values.
func DefaultTiming() Timing {
	return Timing{
		Tick:             200 * time.Millisecond,
		Hello:            time.Second,
		Change:           10 * time.Second,
		Leaderless:       3 * time.Second,
		Join:             300 * time.Millisecond,
		JoinTimeout:      30 * time.Second,
		DryRun:           5 * time.Second,
		Agreement:        10 * time.Second,
		BootstrapRetry:   100 * time.Millisecond,
		BootstrapTimeout: 3 * time.Second,
		Replace:          time.Minute,
		Promotion:        5 * time.Second,
		Level:            time.Second,
	}
}
