package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/distcache/distcache/internal/base/loadstats"
	"github.com/distcache/distcache/raftstore"
)

// An Overview is a cluster at a glance, as one of its nodes sees it.
type Overview struct {
	Node    string `json:"node"` // that was asked
	Version string `json:"version,omitempty"`
	Leader  string `json:"leader,omitempty"` // empty while there is none
	Term    uint64 `json:"term"`
	Summary string `json:"summary"` // is the result of ServiceState; older nodes omit it
	// the likeliest reason why the cluster is slow or fails its clients comes first; empty when all is well
	Problems []loadstats.Problem `json:"problems"`
	Members  []raftstore.Member  `json:"members"` // those with problems first
	Slowest  []loadstats.Slow    `json:"slowest"` // requests of the last minute
}

// The kinds of problems that only an overview has: of how busy the members are.
const (
	kindFailures       = "failures"
	kindDominantClient = "client"
	kindCPU            = "processor"
	kindSlowDisk       = "slow-disk"
	kindNetwork        = "network"
)

// urgency has the kinds of problems in the order of an overview: what stops clients, then what slows them down, then
// what can wait until the morning.
var kindsByUrgency = []string{kindDiverged, NoLeader, kindUnreachable, NotReady, kindNotServing, kindFailures, kindDisk, kindSlowDisk, kindNetwork,
	kindDominantClient, kindCPU, kindLag, kindSeal, kindClock, kindCertificate, kindLevel, kindVersion, kindInsecure}

// From where on a figure is a problem.
const (
	maxFailureRatio     = 0.01                  // of all requests
	highCPUWaitRatio    = 0.5                   // for a processor, of the time in which there is work, if besides a node is
	highCPUUsage        = 0.5                   // of a processor; or
	dominantClientShare = 0.75                  // from one client
	slowResponse        = 10 * time.Millisecond // to 1 of 100 clients, or of the other voters
	slowSync            = 20 * time.Millisecond // of the log; if the node waits for processors, it must be also
	slowdownFactor      = 4                     // times another voter's
	slowRound           = 20 * time.Millisecond // for a majority to answer
)

// Summarize makes an overview of what a node says of itself and of the members.
func Summarize(s raftstore.Status, members []raftstore.Member) Overview {
	o := Overview{Node: s.Node, Version: s.Version, Leader: s.Leader, Term: s.Term, Problems: []loadstats.Problem{},
		Members: slices.Clone(members), Slowest: []loadstats.Slow{}}
	if s.Role == RoleMemory {
		o.Members = []raftstore.Member{{Name: s.Node, Role: s.Role, Sessions: s.Sessions, Process: s.Process}}
	}
	if s.Reason != "" && !Leaderless(s) {
		o.Problems = append(o.Problems, loadstats.Problem{Node: s.Node, Kind: NotReady, Text: "not ready: " + s.Reason})
	}
	judged := slices.Clone(o.Members)
	for i := range judged {
		performance := performanceProblems(&judged[i], members)
		o.Problems = append(o.Problems, performance...)
		if slices.ContainsFunc(performance, func(p loadstats.Problem) bool { return p.Kind == kindSlowDisk }) {
			judged[i].DiskSlow = "" // which says less
		}
	}
	o.Summary, o.Slowest = o.ServiceState(), slowestRequests(o.Members)
	if s.Role != RoleMemory {
		o.Problems = append(o.Problems, Problems(s, judged)...)
	}
	slices.SortStableFunc(o.Problems, func(a, b loadstats.Problem) int {
		return cmp.Compare(slices.Index(kindsByUrgency, a.Kind), slices.Index(kindsByUrgency, b.Kind))
	})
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

// slowest are the slowest requests of all members, one of each kind, and then the leader's writes.
func slowestRequests(members []raftstore.Member) []loadstats.Slow {
	found := []loadstats.Slow{}
	for i := range members {
		if r := members[i].Recent; r != nil {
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

// performanceProblems says what slows a member down.
func performanceProblems(m *raftstore.Member, members []raftstore.Member) (found []loadstats.Problem) {
	r := m.Recent
	if r == nil { // it does not answer, or is of a version that does not tell
		return nil
	}
	add := func(kind, format string, args ...any) {
		found = append(found, loadstats.Problem{Node: m.Name, Kind: kind, Text: fmt.Sprintf(format, args...)})
	}
	if r.Failed > maxFailureRatio*r.Rate {
		add(kindFailures, "%.2g%% of its requests fail", 100*r.Failed/r.Rate)
	}
	if r.BusiestPart >= dominantClientShare && cpuStarved(r) {
		add(kindDominantClient, "one client sends %.0f%% of its requests: %s", 100*r.BusiestPart, r.Busiest)
	}
	if cpuStarved(r) {
		add(kindCPU, "short of CPU: dc_server waits for a core %.0f%% of the time", 100*r.Waits)
	}
	if syncsSlowly(m, members) {
		add(kindSlowDisk, "slow disk: an fsync takes %v; %s", roundedDuration(r.LogSync), slowDiskImpact(m, members))
	}
	if waitsForVoters(m, members) {
		add(kindNetwork, "the other voters take %v to respond, which delays requests: the network is slow, or their "+
			"machines are busy", roundedDuration(r.Round))
	}
	return found
}

// starved tells whether a node is slow because it waits for processors.
func cpuStarved(r *raftstore.Recent) bool {
	return r.Waits >= highCPUWaitRatio && (r.Processors >= highCPUUsage || seconds(max(r.P99, r.Round)) >= slowResponse)
}

// waitsForVoters tells whether a leader waits for the others longer than their disks and processors explain. Without
// processors enough a sync takes long too.
func waitsForVoters(leader *raftstore.Member, members []raftstore.Member) bool {
	if leader.Role != raftstore.RoleLeader || seconds(leader.Recent.Round) < slowRound {
		return false
	}
	short, sync := false, 0.0
	for i := range members {
		if r := members[i].Recent; r != nil {
			if syncsSlowly(&members[i], members) {
				return false
			}
			short, sync = short || cpuStarved(r), max(sync, r.LogSync)
		}
	}
	return !short || sync > 0 && leader.Recent.Round >= slowdownFactor*sync
}

// syncsSlowly tells whether a node's disk is slow. Without processors enough a sync takes long on any disk: then it has
// to take longer than on another voter that is as short of them.
func syncsSlowly(m *raftstore.Member, members []raftstore.Member) bool {
	if m.Recent == nil || seconds(m.Recent.LogSync) < slowSync {
		return false
	}
	return m.Recent.Waits < highCPUWaitRatio || slices.ContainsFunc(members, func(other raftstore.Member) bool {
		r := other.Recent
		return other.Voter && r != nil && r.LogSync > 0 && m.Recent.LogSync >= slowdownFactor*r.LogSync &&
			1-r.Waits <= 2*(1-m.Recent.Waits)
	})
}

// slowDiskImpact says what a member's slow disk means for writes. They need the leader's disk and those of a majority.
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

// inWords gives a time with two digits or so.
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
	respond(w, Summarize(s.node.Status(), members)) // a member that hangs may have led when it was asked
}
