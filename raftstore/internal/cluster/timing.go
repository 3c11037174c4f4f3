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
	// Agreement is how long this node stays in its cluster after telling another node, in a dry run, that it may join.
	// Meanwhile this node refuses to join any other cluster, so that it is still there when the real join request
	// arrives.
	Agreement      time.Duration
	BootstrapRetry time.Duration // BootstrapRetry is the delay between attempts to bootstrap a cluster.
	// BootstrapTimeout is how long a new node waits for all nodes of the -cluster list before it bootstraps with only a
	// majority. It is also how long a node waits for a response from the node with which it has agreed to bootstrap.
	BootstrapTimeout time.Duration
	// Replace is how long a member must be unreachable before a node at another address may take its name. It is longer
	// than a restart takes.
	Replace time.Duration
	// Promotion limits the pause between two promotions of a nonvoter to a voter. Before the leader promotes another
	// node, it waits until every voter has stored the previous promotion. It stops waiting after this time, so that an
	// unreachable voter cannot keep the cluster from growing.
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
