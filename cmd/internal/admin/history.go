package admin

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
	"github.com/distcache/distcache/raftstore"
)

const (
	// historyStep is the interval between two samples of the cluster's statistics. Each sample (a loadstats.Recent)
	// covers exactly this long, so the history has no gaps.
	historyStep = 5 * time.Second
	// historyLength is the number of samples in an hour.
	historyLength = int(time.Hour / historyStep)
)

// chartSeries lists the statistics that are recorded for the web page's charts, with their JSON names.
var chartSeries = []struct {
	name  string
	value func(*loadstats.Recent) float64
}{
	{"requests_per_second", func(r *loadstats.Recent) float64 { return r.Rate }},
	{"failures_per_second", func(r *loadstats.Recent) float64 { return r.Failed }},
	{"p99_seconds", func(r *loadstats.Recent) float64 { return r.P99 }},
	{"log_sync_seconds", func(r *loadstats.Recent) float64 { return r.LogSync }},
	{"machine_busy", func(r *loadstats.Recent) float64 { return r.Busy }},
	{"memory_bytes", func(r *loadstats.Recent) float64 { return float64(r.Memory) }},
	{"disk_bytes_free", func(r *loadstats.Recent) float64 { return float64(r.DiskFree) }},
}

// A History holds up to an hour of every member's statistics, for the web page's charts.
type History struct {
	Step    int           `json:"step_seconds"` // seconds between samples
	Samples int           `json:"samples"`      // length of every series
	Nodes   []NodeHistory `json:"nodes"`        // sorted by name
	// Store holds the time series of the whole store, keyed by name. A value is null if this node was not serving.
	Store map[string][]*float64 `json:"store"`
}

// A NodeHistory holds one member's time series, keyed by name. The newest value is last. A value is null if the member
// did not respond when the sample was taken.
type NodeHistory struct {
	Name   string                `json:"name"`
	Series map[string][]*float64 `json:"series"`
}

// A clusterSample holds the cluster's statistics at one time. It is immutable once recorded.
type clusterSample struct {
	// members maps the name of each member that responded to its statistics, in the order of chartSeries.
	members map[string][]float64
	store   *storeSample // store is nil if this node was not serving.
}

// A recorder keeps the most recent historyLength samples of the cluster's statistics.
type recorder struct {
	mu      sync.Mutex
	samples []clusterSample

	refusals       refusalTotal  // Only Server.sample uses refusals.
	memoryRefusals atomic.Uint64 // the latest result of refusals.update
}

// RecordHistory periodically samples the statistics of all members for GET /v1/history. It runs until ctx is done.
func (s *Server) RecordHistory(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.After(historyStep):
			s.recorder.add(s.sample(ctx))
		}
	}
}

// sample collects the current statistics of all members.
func (s *Server) sample(ctx context.Context) clusterSample {
	ctx, cancel := context.WithTimeout(ctx, historyStep)
	defer cancel()
	members, err := s.node.Members(ctx)
	if err != nil || len(members) == 0 { // If there is no member list, sample only this node.
		own := s.node.Status()
		members = []raftstore.Member{{Name: own.Node, Process: own.Process}}
	} else {
		members = s.pages.complete(members)
	}
	s.recorder.memoryRefusals.Store(s.recorder.refusals.update(members, s.node.Status().Uptime))
	sample := clusterSample{members: map[string][]float64{}, store: sampleStore(s.node, members)}
	for _, m := range members {
		if m.Recent == nil {
			continue
		}
		values := make([]float64, len(chartSeries))
		for i, series := range chartSeries {
			values[i] = series.value(Stats(m.Recent))
		}
		sample.members[m.Name] = values
	}
	return sample
}

func (r *recorder) add(sample clusterSample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.samples) == historyLength {
		r.samples = slices.Delete(r.samples, 0, 1)
	}
	r.samples = append(r.samples, sample)
}

func (r *recorder) history() History {
	r.mu.Lock()
	samples := slices.Clone(r.samples)
	r.mu.Unlock()
	all := map[string][]float64{}
	for _, sample := range samples {
		maps.Copy(all, sample.members)
	}
	h := History{Step: int(historyStep.Seconds()), Samples: len(samples), Nodes: []NodeHistory{},
		Store: storeSeries(samples)}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		node := NodeHistory{Name: name, Series: map[string][]*float64{}}
		for i, series := range chartSeries {
			points := make([]*float64, len(samples))
			for at, sample := range samples {
				if values := sample.members[name]; values != nil {
					points[at] = &values[i]
				}
			}
			node.Series[series.name] = points
		}
		h.Nodes = append(h.Nodes, node)
	}
	return h
}

func (s *Server) history(w http.ResponseWriter, _ *http.Request) { respond(w, s.recorder.history()) }
