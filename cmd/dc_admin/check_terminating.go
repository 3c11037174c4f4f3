package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/raftstore"
)

// "dc_admin check -can-stop -terminating" is the preStop hook of a Kubernetes pod. A pod's host name moves to a new
// address when the pod is replaced, so the hook adds two rules to those in check_stop.go:
//
//  1. A voter keeps running while another voter is new, because name servers may still give nodes and proxies the new
//     voter's old address. A voter in a crash loop is always new, so this rule ends dnsCacheTime after the quorum first
//     allowed the stop. The rule only delays the check, and never makes it fail.
//  2. A leader transfers its leadership if it waits only for followers that cannot reach it. After "kubectl delete pod
//     --force", the node keeps running without its host name, so those followers would never become ready.

// dnsCacheTime is the 30 s for which Kubernetes' name servers cache an address, plus a margin.
const dnsCacheTime = 35 * time.Second

// transferRetryInterval is the minimum time between attempts to transfer the leadership, because each delays writes.
const transferRetryInterval = 15 * time.Second

// cutOffSuffix ends the Reason of a follower that knows its leader, but cannot reach it.
const cutOffSuffix = "does not respond to this node"

// A stopHook holds the state of the two rules between polls.
type stopHook struct {
	transfer func(ctx context.Context, name string) error // transfer makes the named voter the leader.

	firstAllowed time.Time // firstAllowed is when the quorum first allowed the stop.
	lastTransfer time.Time // lastTransfer is when transfer last returned.
}

// step handles one poll of the terminating member called name. It is like judgeStop, but also applies both rules.
func (h *stopHook) step(ctx context.Context, name string, members []raftstore.Member) stopVerdict {
	verdict := judgeStop(name, members)
	i := slices.IndexFunc(members, func(m raftstore.Member) bool { return m.Name == name })
	if i < 0 || !members[i].Voter {
		return verdict
	}
	if verdict.obstacle == "" {
		return h.judgeNewVoters(members)
	}
	deadlocked := members[i].Role == raftstore.RoleLeader && waitsOnlyForCutOff(name, members)
	if deadlocked && time.Since(h.lastTransfer) >= transferRetryInterval {
		_ = h.transfer(ctx, chooseSuccessor(members)) // After a failure, a later poll tries again.
		h.lastTransfer = time.Now()
	}
	return verdict
}

// judgeNewVoters decides whether rule 1 delays a stop that the quorum allows.
func (h *stopHook) judgeNewVoters(members []raftstore.Member) stopVerdict {
	if h.firstAllowed.IsZero() {
		h.firstAllowed = time.Now()
	}
	if time.Since(h.firstAllowed) >= dnsCacheTime {
		return stopVerdict{}
	}
	for _, m := range members {
		if keepsServing(m) && time.Duration(m.Uptime)*time.Second < dnsCacheTime {
			return stopVerdict{
				obstacle:   m.Name + " has just started, so name servers may still have its old address",
				onlyDelays: true,
			}
		}
	}
	return stopVerdict{}
}

// waitsOnlyForCutOff reports whether the member called name could stop if all followers could reach their leader. The
// other voters can then elect a leader without that member.
func waitsOnlyForCutOff(name string, members []raftstore.Member) bool {
	repaired := slices.Clone(members)
	for i, m := range repaired {
		if strings.HasSuffix(m.Reason, cutOffSuffix) {
			repaired[i].Reason = ""
		}
	}
	return judgeQuorum(name, repaired).obstacle == ""
}

// chooseSuccessor returns the name of a voter that keeps serving. If there is none, it returns "", which leaves the
// choice to the leader.
func chooseSuccessor(members []raftstore.Member) string {
	if i := slices.IndexFunc(members, keepsServing); i >= 0 {
		return members[i].Name
	}
	return ""
}

// keepsServing reports whether m is a ready voter that is not terminating.
func keepsServing(m raftstore.Member) bool {
	return m.Voter && m.TerminatingSince.IsZero() && whyNotServing(m) == ""
}
