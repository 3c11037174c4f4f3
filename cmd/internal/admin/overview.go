package admin

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

// An Overview summarizes a cluster's health and load, as seen by one of its nodes.
type Overview struct {
	Node    string `json:"node"` // name of the node that made the overview
	Version string `json:"version,omitempty"`
	Leader  string `json:"leader,omitempty"` // empty if there is no leader
	Term    uint64 `json:"term"`
	// Summary is a sentence or two that says whether the cluster is serving clients.
	Summary string `json:"summary"`
	// Problems lists the cluster's problems, starting with the most likely cause of failed or slow requests. Warnings
	// come last. The list is empty if the cluster is healthy.
	Problems []loadstats.Problem `json:"problems"`
	Members  []raftstore.Member  `json:"members"` // members with problems come first
	Slowest  []loadstats.Slow    `json:"slowest"` // slowest requests of the last minute
	// Databases holds the usage and limits of the databases that are in use.
	Databases raftstore.Databases `json:"databases,omitempty"`
	// Usage says how full the whole store is.
	Usage *Usage `json:"usage,omitempty"`
	// Writers maps the number of each database to the patterns of the access rules that list it for writing.
	Writers map[int][]string `json:"writers,omitempty"`
	// MemoryRefusals is the number of writes that any leader has refused for lack of memory since this node started.
	MemoryRefusals uint64 `json:"memory_refusals,omitempty"`
}

// These are the thresholds at which a member's statistics count as a performance problem.
const (
	// maxFailureRatio is the fraction of requests that may fail before that is reported as a problem.
	maxFailureRatio = 0.01
	// highCPUWaitRatio is the threshold for suspecting that a node is short of CPU time. It is compared with the time
	// that the node waits for a CPU, as a fraction of the time that it is either running or waiting.
	highCPUWaitRatio = 0.5
	// highCPUUsage is the CPU usage, in cores, at or above which dc_server counts as heavily loaded.
	highCPUUsage = 0.5
	// dominantClientShare is the fraction of a node's requests that one client must send to be named as the cause of
	// the node's CPU shortage.
	dominantClientShare = 0.75
	// slowResponse is the latency at or above which a node counts as slow. It is compared with the p99 request latency,
	// and with the leader's round-trip time to a majority of the voters.
	slowResponse = 10 * time.Millisecond
	// slowSync is the fsync latency of the Raft log at which a disk counts as slow.
	slowSync = 20 * time.Millisecond
	// slowdownFactor is how many times higher than another latency a latency must be to count as much slower.
	slowdownFactor = 4
	// slowRound is the threshold for suspecting a slow network. It is compared with the time that the leader needs for
	// a round trip to a majority of the voters.
	slowRound = 20 * time.Millisecond
)

// Summarize builds an Overview from a node's status s and its list of members.
func Summarize(s raftstore.Status, members []raftstore.Member) Overview {
	o := Overview{Node: s.Node, Version: s.Version, Leader: s.Leader, Term: s.Term, Problems: []loadstats.Problem{},
		Members: slices.Clone(members), Slowest: []loadstats.Slow{}, Databases: databasesOf(s, members),
		Usage: usageOf(s, members)}
	if s.Role == RoleMemory {
		o.Members = []raftstore.Member{{Name: s.Node, Role: s.Role, Sessions: s.Sessions, Records: s.Records,
			Process: s.Process}}
	}
	if s.Reason != "" && !Leaderless(s) {
		o.Problems = append(o.Problems, impairment(s.Node, NotReady, "not ready: %s", s.Reason))
	}
	judged := slices.Clone(o.Members)
	for i := range judged {
		performance := performanceProblems(&judged[i], members)
		o.Problems = append(o.Problems, performance...)
		if slices.ContainsFunc(performance, func(p loadstats.Problem) bool { return p.Kind == kindSlowDisk }) {
			// The slow disk is already in o.Problems. Clear DiskSlow so that the disk is not reported twice.
			judged[i].DiskSlow = ""
		}
	}
	summary, isOutage := o.serviceState()
	o.Summary, o.Slowest = summary, slowestRequests(o.Members)
	if isOutage { // The share of failures covers the last seconds and health checks, and would understate an outage.
		o.Problems = slices.DeleteFunc(o.Problems, func(p loadstats.Problem) bool { return p.Kind == kindFailures })
	}
	if s.Role != RoleMemory {
		o.Problems = append(o.Problems, Problems(s, judged)...)
	} else {
		o.Problems = append(o.Problems, clientProblems(s, nil)...)
	}
	slices.SortStableFunc(o.Problems, func(a, b loadstats.Problem) int { return cmp.Compare(rank(a), rank(b)) })
	worst := func(m raftstore.Member) int {
		at := slices.IndexFunc(o.Problems, func(p loadstats.Problem) bool { return p.Node == m.Name })
		if at < 0 {
			return len(o.Problems)
		}
		return at
	}
	slices.SortStableFunc(o.Members, func(a, b raftstore.Member) int { return cmp.Compare(worst(a), worst(b)) })
	return o
}

// slowestRequests returns the slowest request of each type across all members. A final entry shows how long the
// leader's writes spent in each stage.
func slowestRequests(members []raftstore.Member) []loadstats.Slow {
	found := []loadstats.Slow{}
	for i := range members {
		if r := Stats(members[i].Recent); r != nil {
			for _, one := range r.Slowest {
				one.Node = members[i].Name
				found = append(found, one)
			}
		}
	}
	loadstats.SortSlow(found)
	kinds := map[string]bool{}
	return slices.DeleteFunc(found, func(s loadstats.Slow) bool {
		again := kinds[s.Request]
		kinds[s.Request] = true
		return again
	})
}

// FailingRequests returns a problem if too many requests fail at the named node, or at a proxy if node is empty.
// Refused requests do not count, because they have warnings of their own.
func FailingRequests(node string, r *loadstats.Recent) []loadstats.Problem {
	failed := r.Failed - r.Refused
	if failed <= maxFailureRatio*r.Rate {
		return nil
	}
	return []loadstats.Problem{impairment(node, kindFailures, "%.0f%% of its requests fail", 100*failed/r.Rate)}
}

// performanceProblems diagnoses the member m from its recent statistics: failing requests, a dominant client, CPU
// starvation, a slow disk or a slow network. members is the whole cluster, for comparison.
func performanceProblems(m *raftstore.Member, members []raftstore.Member) (found []loadstats.Problem) {
	r := Stats(m.Recent)
	if r == nil { // the member is unreachable, or has not measured its load yet
		return nil
	}
	warn := func(kind, format string, args ...any) { found = append(found, warning(m.Name, kind, format, args...)) }
	found = FailingRequests(m.Name, r)
	if r.BusiestPart >= dominantClientShare && cpuStarved(r) {
		warn(kindDominantClient, "one client sends %.0f%% of its requests: %s", 100*r.BusiestPart, r.Busiest)
	}
	if cpuStarved(r) {
		warn(kindCPU, "short of CPU: dc_server waits for a core %.0f%% of the time", 100*r.Waits)
	}
	if syncsSlowly(m, members) {
		warn(kindSlowDisk, "slow disk: an fsync takes %v; %s", roundedDuration(r.LogSync), slowDiskImpact(m, members))
	}
	if waitsForVoters(m, members) {
		warn(kindNetwork, "the other voters take %v to respond, which delays requests: the network is slow, or their "+
			"machines are busy", roundedDuration(r.Round))
	}
	return found
}

// cpuStarved reports whether the statistics r show a node that is short of CPU time. Two conditions must hold: the node
// often waits for a CPU, and it either uses a lot of CPU or responds slowly.
func cpuStarved(r *loadstats.Recent) bool {
	return r.Waits >= highCPUWaitRatio && (r.Processors >= highCPUUsage || seconds(max(r.P99, r.Round)) >= slowResponse)
}

// waitsForVoters reports whether the network seems to slow down replication. That is the case if the leader waits long
// for a majority of the voters to respond, although no member has a slow disk.
//
// A CPU shortage also lengthens the leader's wait, but it slows down fsyncs too. So if a member is short of CPU, the
// network is blamed only if the wait is much longer than the slowest fsync.
func waitsForVoters(leader *raftstore.Member, members []raftstore.Member) bool {
	round := Stats(leader.Recent).Round
	if leader.Role != raftstore.RoleLeader || seconds(round) < slowRound {
		return false
	}
	short, sync := false, 0.0
	for i := range members {
		if r := Stats(members[i].Recent); r != nil {
			if syncsSlowly(&members[i], members) {
				return false
			}
			short, sync = short || cpuStarved(r), max(sync, r.LogSync)
		}
	}
	return !short || sync > 0 && round >= slowdownFactor*sync
}

// syncsSlowly reports whether member m has a slow disk, judging by its fsync latency.
//
// A CPU shortage makes fsyncs look slow on any disk. So if m is short of CPU, it is compared with the other voters that
// are about as short of CPU. Its disk counts as slow only if one of them has much faster fsyncs.
func syncsSlowly(m *raftstore.Member, members []raftstore.Member) bool {
	own := Stats(m.Recent)
	if own == nil || seconds(own.LogSync) < slowSync {
		return false
	}
	return own.Waits < highCPUWaitRatio || slices.ContainsFunc(members, func(other raftstore.Member) bool {
		r := Stats(other.Recent)
		if !other.Voter || r == nil {
			return false
		}
		syncsMuchFaster := r.LogSync > 0 && own.LogSync >= slowdownFactor*r.LogSync
		isAsShortOfCPU := 1-r.Waits <= 2*(1-own.Waits)
		return syncsMuchFaster && isAsShortOfCPU
	})
}

// slowDiskImpact returns a phrase that says whether one member's slow disk delays writes. A write is committed once it
// is on a majority of the voters' disks, including the leader's.
func slowDiskImpact(slow *raftstore.Member, members []raftstore.Member) string {
	voters, fast := 0, []string{}
	for i := range members {
		if m := &members[i]; m.Voter {
			voters++
			if m.Role != raftstore.RoleUnreachable && !syncsSlowly(m, members) {
				fast = append(fast, m.Name)
			}
		}
	}
	switch {
	case slow.Role == raftstore.RoleLeader:
		return "this delays writes, because the node is the leader"
	case len(fast) > voters/2:
		last := len(fast) - 1
		names := strings.TrimPrefix(strings.Join(fast[:last], ", ")+" and "+fast[last], " and ")
		return "writes can still commit on " + names
	}
	return "this delays writes, because the fast nodes are not a quorum"
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// roundedDuration converts s seconds to a duration rounded for display: to 1 ms if it is at least 10 ms, and to 10 µs
// otherwise.
func roundedDuration(s float64) time.Duration {
	if d := seconds(s); d >= 10*time.Millisecond {
		return d.Round(time.Millisecond)
	}
	return seconds(s).Round(10 * time.Microsecond)
}

func (s *Server) overview(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), readTimeout)
	defer cancel()
	var members []raftstore.Member
	if s.node.Status().Role != RoleMemory {
		var err error
		if members, err = s.node.Members(ctx); err != nil {
			respondError(w, err)
			return
		}
	}
	// Read the status again: the leader may have changed while Members blocked.
	o := Summarize(s.node.Status(), s.pages.complete(members))
	o.Writers, o.MemoryRefusals = s.writers(), s.recorder.memoryRefusals.Load()
	respond(w, o)
}

// writers returns Overview.Writers. It needs no leader. It returns nil if the rules are unreadable, which the log says.
func (s *Server) writers() map[int][]string {
	if s.guard == nil {
		return nil
	}
	p, err := s.guard.LocalPolicy()
	if err != nil {
		return nil
	}
	writers := make(map[int][]string)
	for _, pattern := range slices.Sorted(maps.Keys(p.Rules)) {
		for _, db := range p.Rules[pattern].Writable().List() {
			writers[db] = append(writers[db], pattern)
		}
	}
	return writers
}
