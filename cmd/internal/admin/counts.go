package admin

import (
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

// CountNodeProblems returns the values of the metric distcache_problems for the node whose status is s. They are the
// numbers of the node's own problems and those of its databases, by kind. No other member is contacted.
func CountNodeProblems(s raftstore.Status) map[string]int {
	self := raftstore.Member{Name: s.Node, Process: s.Process}
	found := ProcessProblems(s.Node, s.Process)
	found = append(found, capacityProblems(s, []raftstore.Member{self})...)
	return countByKind(found, kindDiverged, kindFilesLost, kindDamaged, kindSeal, kindDisk, kindLag, kindCapacity,
		Eviction, kindCertificate, kindInsecure)
}

// CountProxyProblems returns the values of the metric distcache_problems for a proxy that has the given problems.
func CountProxyProblems(found []loadstats.Problem) map[string]int {
	return countByKind(found, NoServer, kindFailures, AccessDenied, ForeignServer, ServerDown, TicketKeys,
		kindCertificate)
}

// countByKind counts all problems in found. The expected kinds are in the result even with a count of 0, so that their
// time series have no gaps.
func countByKind(found []loadstats.Problem, expected ...string) map[string]int {
	counts := make(map[string]int, len(expected))
	for _, name := range expected {
		counts[name] = 0
	}
	for _, p := range found {
		counts[p.Kind]++
	}
	return counts
}
