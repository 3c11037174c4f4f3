package cluster

import "time"

// Timing are the times that are nobody's setting.
type Timing struct {
	Tick   time.Duration // of the membership loop
	Hello  time.Duration // for an answer of another node
	Change time.Duration // for Raft to commit a change of membership
	// Doubt is how long a node is without a leader before it asks whether it is still a member.
	Leaderless time.Duration
	Join       time.Duration // between two attempts to join
	// JoinTimeout is how long an admitted node waits for the log before it asks again.
	JoinTimeout time.Duration
	// Dry is how long a cluster may take to say whether it would take a node in.
	DryRun time.Duration
	// Agreement is how long a node keeps to having said that it would take another one in: that one asks for it at
	// once.
	Agreement      time.Duration
	BootstrapRetry time.Duration // between two attempts to found a cluster
	// BootstrapTimeout is how long a new node waits for all the others to be there before a majority will do, and how long
	// the founder that it has promised itself to may be silent.
	BootstrapTimeout time.Duration
	// Replace is how long a member must be silent before a node at another address may take its name. A restart takes
	// less.
	Replace time.Duration
	// Promotion is how long the next promotion waits for a voter that does not answer to have heard of the last one.
	// The cluster must grow, or be repaired, while one is down.
	Promotion time.Duration
	// Level is how often the members are asked what they read. After a change of leadership they are asked sooner, so
	// that a new cluster has the newest level as soon as it serves.
	Level time.Duration
}

// DefaultTiming are the times of a node that is no simulation's.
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
