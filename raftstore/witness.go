package raftstore

import (
	"time"

	"github.com/distcache/distcache/internal/core/witness"
)

// This file is a node's side of the reads that a proxy confirms with a follower. Package witness has the invariants.
// The methods belong to forwarder, so that they are neither public nor inherited by a wrapper of the Store.

var _ witness.Node = forwarder{}

// Proof implements [witness.Node].
func (f forwarder) Proof() witness.Proof {
	if f.Ready() != nil {
		return witness.Proof{}
	}
	return f.node.Load().WitnessProof()
}

// QuorumCheckTime implements [witness.Node].
func (f forwarder) QuorumCheckTime() time.Duration {
	n := f.node.Load()
	if f.cfg.Reads != ReadLinearizable || !n.Leads() {
		return 0
	}
	return max(n.QuorumCheckTime(), time.Microsecond) // A hint would round a shorter time to 0.
}
