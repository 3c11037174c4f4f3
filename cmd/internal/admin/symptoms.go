package admin

import (
	"math"
	"slices"
	"strings"

	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/internal/monitoring/symptom"
	"github.com/distcache/distcache/raftstore"
)

// ClientWarnings converts the result of [symptom.Tracker.Warnings] to problems, the most urgent first.
func ClientWarnings(warnings map[string][]string) (found []loadstats.Problem) {
	for _, kind := range symptom.Kinds {
		for _, text := range warnings[kind] {
			found = append(found, warning("", kind, "%s", text))
		}
	}
	return found
}

// clientProblems returns the warnings about the clients of all members, or of the node with the status s if there are
// no members. A warning that several members have, such as one about a proxy, appears once.
func clientProblems(s raftstore.Status, members []raftstore.Member) (found []loadstats.Problem) {
	if len(members) == 0 {
		members = []raftstore.Member{{Name: s.Node, Process: s.Process}}
	}
	isOutage := lacksSecondServer(members)
	members = slices.DeleteFunc(slices.Clone(members), func(m raftstore.Member) bool { return m.Recent == nil })
	nodesWith := make(map[loadstats.Problem][]string)
	for _, m := range members {
		for _, p := range ClientWarnings(Stats(m.Recent).Warnings) {
			if p.Kind == symptom.KindLastServer && isOutage { // The proxy's list is not to blame.
				continue
			}
			if nodesWith[p] == nil {
				found = append(found, p)
			}
			nodesWith[p] = append(nodesWith[p], m.Name)
		}
	}
	for i, p := range found {
		switch nodes := nodesWith[p]; {
		case len(nodes) == 1:
			found[i].Node = nodes[0]
		case len(nodes) < len(members):
			found[i].Text = strings.Join(nodes, ", ") + ": " + p.Text
		}
	}
	return found
}

// lacksSecondServer reports whether there are several members, of which at most one serves clients.
func lacksSecondServer(members []raftstore.Member) bool {
	serving := 0
	for _, m := range members {
		if m.Reason == "" && (m.Role == raftstore.RoleLeader || m.Role == raftstore.RoleFollower) {
			serving++
		}
	}
	return len(members) > 1 && serving <= 1
}

// A FailureRecorder turns a daemon's failed requests into the symptom symptom.FailingRequests, which outlasts the
// outage. The zero value is ready to use. It is not safe for concurrent use.
type FailureRecorder struct {
	unrecorded float64 // the fraction of a failed request that is left over from earlier calls
}

// Record adds the failures in r to t, if they are a problem according to [FailingRequests]. Call it once per second, so
// that the rates add up to the number of failed requests.
func (f *FailureRecorder) Record(t *symptom.Tracker, r *loadstats.Recent) {
	if len(FailingRequests("", r)) == 0 {
		return
	}
	f.unrecorded += r.Failed - r.Refused
	failed := max(0, math.Round(f.unrecorded))
	f.unrecorded -= failed
	t.Add(symptom.Symptom{Cause: symptom.FailingRequests, Failure: MainFailure(r)}, uint64(failed))
}

// MainFailure returns the cause of most of the failures in r, apart from refused requests.
func MainFailure(r *loadstats.Recent) symptom.Failure {
	if 2*r.Full > r.Failed-r.Refused {
		return symptom.StoreFull
	}
	return symptom.NoResponse
}
