package metrics

import (
	"cmp"
	"context"
	"maps"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	dto "github.com/prometheus/client_model/go"

	"github.com/distcache/distcache/cmd/internal/httpd"
	"github.com/distcache/distcache/internal/base/tick"
	"github.com/distcache/distcache/internal/monitoring/loadstats"
)

const (
	sampleInterval = time.Second
	// RecentSamples is how many one-second samples the recent statistics (loadstats.Recent) cover.
	RecentSamples  = 5
	samplesPerStep = 10  // samplesPerStep is how many one-second samples each point of the history covers.
	historySteps   = 360 // number of history points kept, one hour in total
	// slowWriteSamples is how many seconds of history are searched for the highest write latency.
	slowWriteSamples = 60
	maxSlowRequests  = 3    // maximum number of commands listed in loadstats.Recent.Slowest
	minSlowSeconds   = 1e-3 // Requests that take less than minSlowSeconds are not listed as slow.
)

// A Sampler computes the process's load statistics for the last few seconds and the last hour. Once per second it reads
// the Prometheus registry and subtracts earlier samples, so it adds no cost to requests. It uses about 100 KiB of
// memory.
type Sampler struct {
	reg      prometheus.Gatherer
	onSample func(*loadstats.Recent)
	callers  func(add func(caller string, requests uint64))

	samples []*sample        // the most recent samples of the metrics; accessed only by the Run method
	writes  []loadstats.Slow // write latency for each second of the last minute; accessed only by the Run method

	mu        sync.Mutex
	recent    loadstats.Recent
	protocols []loadstats.Protocol
	history   []loadstats.Recent
}

// NewSampler returns a Sampler that reads the metrics in reg. If onSample is not nil, the Sampler calls it every second
// with the new statistics.
//
// The Sampler uses the last parameter to find the busiest client. That function must report each client's request count
// by calling add. If it reports a client more than once, the counts are summed.
func NewSampler(reg *prometheus.Registry, onSample func(*loadstats.Recent),
	callers func(add func(caller string, requests uint64))) *Sampler {
	return &Sampler{reg: reg, onSample: onSample, callers: callers}
}

// Run takes a sample every second until ctx is done.
func (s *Sampler) Run(ctx context.Context) {
	for n := 0; ; n++ {
		s.add(s.takeSample(), n > 0 && n%samplesPerStep == 0)
		select {
		case <-ctx.Done():
			return
		case <-tick.After(sampleInterval):
		}
	}
}

// add stores a new sample and updates the recent statistics. If endsStep is true, it also appends a point to the
// history of the past hour.
func (s *Sampler) add(next *sample, endsStep bool) {
	s.samples = append(s.samples, next)
	if len(s.samples) > samplesPerStep+1 {
		s.samples = slices.Delete(s.samples, 0, 1)
	}
	now, protocols := next.since(s.samples[max(0, len(s.samples)-1-RecentSamples)])
	now.Slowest = s.slowest(next, s.samples[max(0, len(s.samples)-2)])
	if s.onSample != nil {
		s.onSample(&now)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.recent, s.protocols = now, protocols
	if endsStep {
		value, _ := next.since(s.samples[0])
		if len(s.history) == historySteps {
			s.history = slices.Delete(s.history, 0, 1)
		}
		s.history = append(s.history, value)
	}
}

// slowest returns the slowest commands of the past minute. It adds one entry for the second in which writes were
// slowest, with the time that those writes spent in each stage. Entries that took less than minSlowSeconds are omitted.
func (s *Sampler) slowest(next, last *sample) []loadstats.Slow {
	s.writes = append(s.writes, next.writes(last))
	s.writes = s.writes[max(0, len(s.writes)-slowWriteSamples):]
	loadstats.SortSlow(next.slow)
	found := append(next.slow[:min(len(next.slow), maxSlowRequests)],
		slices.MaxFunc(s.writes, func(a, b loadstats.Slow) int { return cmp.Compare(a.Took, b.Took) }))
	return slices.DeleteFunc(found, func(one loadstats.Slow) bool { return one.Took < minSlowSeconds })
}

// Stats returns the current load statistics. It is safe for concurrent use.
func (s *Sampler) Stats() loadstats.Figures {
	s.mu.Lock()
	defer s.mu.Unlock()
	history := loadstats.NewHistory(samplesPerStep, s.history)
	return loadstats.Figures{Recent: s.recent, Protocols: s.protocols, History: history}
}

// Recent returns the field Recent of [Sampler.Stats], without the cost of building the history.
func (s *Sampler) Recent() loadstats.Recent {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.recent
}

// ServeHTTP responds with the current load statistics as JSON.
func (s *Sampler) ServeHTTP(w http.ResponseWriter, _ *http.Request) {
	httpd.WriteJSON(w, http.StatusOK, s.Stats())
}

// A sample is a snapshot of the process's cumulative counters at one point in time.
type sample struct {
	at                    time.Time
	protocols             map[string]*tally
	logSync, flush, round histogram
	entries, wait, apply  histogram // time to commit, queue and apply Raft log entries
	slow                  []loadstats.Slow
	diskFree              int64
	callers               map[string]uint64 // total requests per client
	resourceUsage
}

// A tally holds the cumulative request counters of one protocol.
type tally struct {
	all, hits, misses, failed float64
	refused                   float64 // not included in failed
	full                      float64 // a part of failed
	took                      histogram
	connections               int64
}

// A histogram is a cumulative histogram of durations in seconds. upTo[i] counts the values that are at most bounds[i].
type histogram struct {
	count, sum float64
	bounds     []float64
	upTo       []float64
}

// takeSample reads the current counters. If a collector fails, its metrics are missing from the sample.
func (s *Sampler) takeSample() *sample {
	now := &sample{at: time.Now(), protocols: map[string]*tally{}, callers: map[string]uint64{},
		resourceUsage: readResourceUsage()}
	s.callers(func(caller string, requests uint64) { now.callers[caller] += requests })
	families, _ := s.reg.Gather()
	for _, f := range families {
		for _, m := range f.GetMetric() {
			now.add(strings.TrimPrefix(f.GetName(), "distcache_"), m)
		}
	}
	return now
}

func (s *sample) add(name string, m *dto.Metric) {
	label := func(name string) string {
		for _, l := range m.GetLabel() {
			if l.GetName() == name {
				return l.GetValue()
			}
		}
		return ""
	}
	protocol := func() *tally {
		name := label("protocol")
		if name == "" {
			name = "distcache"
		}
		if s.protocols[name] == nil {
			s.protocols[name] = new(tally)
		}
		return s.protocols[name]
	}
	switch name {
	case "requests_total", "frontend_requests_total":
		if label("operation") != "watch" { // An idle subscriber's long polls are not load.
			protocol().add(label("operation")+label("command"), label("status"), m.GetCounter().GetValue())
		}
	case "record_lookups_total":
		if label("result") == "hit" {
			protocol().hits += m.GetCounter().GetValue()
		} else {
			protocol().misses += m.GetCounter().GetValue()
		}
	case "requests_full_total":
		protocol().failed += m.GetCounter().GetValue()
		protocol().full += m.GetCounter().GetValue()
	case "frontend_requests_full_total":
		protocol().full += m.GetCounter().GetValue()
	case "requests_refused_total":
		protocol().refused += m.GetCounter().GetValue()
	case "request_duration_seconds", "frontend_request_duration_seconds":
		protocol().took.add(m.GetHistogram())
	case "connections", "frontend_connections":
		protocol().connections = int64(m.GetGauge().GetValue())
	case "log_write_duration_seconds":
		s.logSync.add(m.GetHistogram())
	case "batch_duration_seconds":
		s.entries.add(m.GetHistogram())
	case "batch_wait_duration_seconds":
		s.wait.add(m.GetHistogram())
	case "apply_duration_seconds":
		s.apply.add(m.GetHistogram())
	case "slowest_request_duration_seconds":
		s.slow = append(s.slow, loadstats.Slow{Request: label("protocol") + " " + label("command"),
			Took: roundTo3Digits(m.GetGauge().GetValue())})
	case "flush_duration_seconds":
		s.flush.add(m.GetHistogram())
	case "voters_round_duration_seconds":
		s.round.add(m.GetHistogram())
	case "disk_free_bytes":
		s.diskFree = int64(m.GetGauge().GetValue())
	}
}

func (t *tally) add(command, status string, n float64) {
	t.all += n
	reads := strings.HasPrefix(command, "get")
	switch {
	case status == "disconnected":
		t.failed += n
	case reads && status == "ok":
		t.hits += n
	case reads && status == "not_ok":
		t.misses += n
	}
}

// add merges h into s. h must have the same bucket bounds as the histograms added earlier.
func (s *histogram) add(h *dto.Histogram) {
	s.count += float64(h.GetSampleCount())
	s.sum += h.GetSampleSum()
	for i, b := range h.GetBucket() {
		if i == len(s.bounds) {
			s.bounds, s.upTo = append(s.bounds, b.GetUpperBound()), append(s.upTo, 0)
		}
		s.upTo[i] += float64(b.GetCumulativeCount())
	}
}

// since computes the load statistics for the interval between the given earlier sample and s. It returns the totals and
// the statistics of each protocol.
func (s *sample) since(before *sample) (r loadstats.Recent, protocols []loadstats.Protocol) {
	seconds := s.at.Sub(before.at).Seconds()
	if seconds <= 0 {
		seconds = 1 // This is the first sample, so no time has passed. Avoid a division by zero.
	}
	var all, allBefore tally
	for _, name := range slices.Sorted(maps.Keys(s.protocols)) {
		now, was := s.protocols[name], before.protocols[name]
		if was == nil {
			was = new(tally)
		}
		protocols = append(protocols, loadstats.Protocol{Name: name, Requests: now.since(was, seconds)})
		all.merge(now)
		allBefore.merge(was)
	}
	r = loadstats.Recent{
		Requests:   all.since(&allBefore, seconds),
		Refused:    roundTo3Digits((all.refused - allBefore.refused) / seconds),
		Full:       roundTo3Digits((all.full - allBefore.full) / seconds),
		LogSync:    s.logSync.since(&before.logSync).mean(),
		Flush:      s.flush.since(&before.flush).mean(),
		Round:      max(s.round.since(&before.round).mean(), s.writes(before).Majority),
		Processors: roundTo3Digits((s.cpuTime - before.cpuTime).Seconds() / seconds),
		Memory:     s.memory,
		DiskFree:   s.diskFree,
	}
	ran, waited := s.ran-before.ran, s.waited-before.waited
	// The run time and the CPU wait time are sums over the live threads, so they can shrink when a thread exits.
	// Compute the ratio only if both have grown.
	if ran > 0 && waited > 0 {
		r.Waits = roundTo3Digits(waited / (ran + waited))
	}
	if all := s.all - before.all; all > 0 {
		r.Busy = roundTo3Digits(min(1, max(0, (s.busy-before.busy)/all)))
	}
	r.Busiest, r.BusiestPart = s.busiest(before)
	return r, protocols
}

// writes returns the mean latency of the Raft log entries that this node proposed since the given earlier sample. It
// splits the latency into four stages: queueing, local fsync, waiting for a quorum, and applying. Replication overlaps
// with the local fsync, so only the time after the fsync counts as waiting for a quorum.
func (s *sample) writes(before *sample) loadstats.Slow {
	entries := s.entries.since(&before.entries).mean()
	if entries == 0 {
		return loadstats.Slow{}
	}
	w := loadstats.Slow{Request: loadstats.Writes, Waited: s.wait.since(&before.wait).mean()}
	w.Took = roundTo3Digits(w.Waited + entries)
	w.Log = min(entries, s.logSync.since(&before.logSync).mean())
	w.Apply = min(entries-w.Log, s.apply.since(&before.apply).mean())
	w.Majority = roundTo3Digits(entries - w.Log - w.Apply)
	return w
}

// busiest returns the client that sent more than half of the requests since the given earlier sample, and that client's
// share of the requests. It returns "" if there is no such client. It also returns "" if only one client was active.
func (s *sample) busiest(before *sample) (caller string, part float64) {
	var all, highest uint64
	callers := 0
	for name, n := range s.callers {
		// A client's request count is a sum over its open connections, so it drops when one closes. Ignore such
		// decreases.
		if was := before.callers[name]; n > was {
			n -= was
		} else {
			continue
		}
		callers++
		all += n
		if n > highest {
			caller, highest = name, n
		}
	}
	if callers < 2 || 2*highest <= all {
		return "", 0
	}
	return caller, roundTo3Digits(float64(highest) / float64(all))
}

func (t *tally) merge(other *tally) {
	t.all += other.all
	t.hits += other.hits
	t.misses += other.misses
	t.failed += other.failed
	t.refused += other.refused
	t.full += other.full
	t.connections += other.connections
	t.took.merge(&other.took)
}

func (t *tally) since(before *tally, seconds float64) loadstats.Requests {
	rate := func(now, before float64) float64 { return roundTo3Digits((now - before) / seconds) }
	took := t.took.since(&before.took)
	failed := rate(t.failed+t.refused, before.failed+before.refused)
	return loadstats.Requests{
		Rate:        max(rate(t.all, before.all), failed), // Commands that are refused early are missing from t.all.
		Hits:        rate(t.hits, before.hits),
		Misses:      rate(t.misses, before.misses),
		Failed:      failed,
		P50:         took.quantile(0.5),
		P99:         took.quantile(0.99),
		Connections: t.connections,
	}
}

func (s *histogram) merge(other *histogram) {
	s.count += other.count
	s.sum += other.sum
	for i, b := range other.bounds {
		if i == len(s.bounds) {
			s.bounds, s.upTo = append(s.bounds, b), append(s.upTo, 0)
		}
		s.upTo[i] += other.upTo[i]
	}
}

func (s *histogram) since(before *histogram) histogram {
	d := histogram{count: s.count - before.count, sum: s.sum - before.sum, bounds: s.bounds, upTo: slices.Clone(s.upTo)}
	for i := range before.upTo {
		d.upTo[i] -= before.upTo[i]
	}
	return d
}

func (s histogram) mean() float64 {
	if s.count <= 0 {
		return 0
	}
	return roundTo3Digits(s.sum / s.count)
}

// quantile estimates the q-quantile by linear interpolation within a bucket. If the quantile lies above the last bucket
// bound, it returns that bound.
func (s histogram) quantile(q float64) float64 {
	if s.count <= 0 {
		return 0
	}
	rank := q * s.count
	lower := 0.0
	below := 0.0
	for i, upper := range s.bounds {
		if in := s.upTo[i] - below; s.upTo[i] >= rank && in > 0 {
			return roundTo3Digits(lower + (upper-lower)*(rank-below)/in)
		}
		lower, below = upper, s.upTo[i]
	}
	return lower
}

// roundTo3Digits rounds v to three significant digits, which is enough for a display that changes every second. It
// returns 0 for NaN and infinities.
func roundTo3Digits(v float64) float64 {
	if math.IsNaN(v) || math.IsInf(v, 0) {
		return 0
	}
	v, _ = strconv.ParseFloat(strconv.FormatFloat(v, 'g', 3, 64), 64)
	return v
}
