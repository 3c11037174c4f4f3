package symptom

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// Window is how long an event counts. It is long enough for a check that cron runs every five minutes.
const Window = 10 * time.Minute

const (
	maxHistories = 1024 // maxHistories limits the number of distinct symptoms whose events are remembered.
	maxPerCause  = 5    // maxPerCause limits the symptoms with one cause that are spelled out.
)

// A Tracker collects the symptoms of one process, and those that its proxies report. It is safe for concurrent use.
type Tracker struct {
	mu         sync.Mutex
	histories  map[Symptom]*history // The keys have no Client.
	conditions map[Cause][]Symptom
	refusals   map[string]uint64 // the number of refused requests by protocol

	certificates map[string]*certificate // by the client's name
	presented    map[Conn]*certificate
	reports      map[Conn][]Symptom
	reported     int // the number of symptoms in reports

	ttls ttlCounter
}

// A history holds the latest events of one symptom.
type history struct {
	times [repeatedly]time.Time // newest first
	// client is the example of an affected client. It changes at most once per Window, to keep the description stable.
	client   string
	clientAt time.Time
}

// NewTracker returns a Tracker without symptoms.
func NewTracker() *Tracker {
	return &Tracker{
		histories:    make(map[Symptom]*history),
		conditions:   make(map[Cause][]Symptom),
		refusals:     make(map[string]uint64),
		certificates: make(map[string]*certificate),
		presented:    make(map[Conn]*certificate),
		reports:      make(map[Conn][]Symptom),
	}
}

// Add records that the event s has just happened n times. s is a symptom while the [Window] has enough such events.
func (t *Tracker) Add(s Symptom, n uint64) {
	if n == 0 {
		return
	}
	now, client := time.Now(), s.Client
	s.Client = ""
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.histories[s]
	if h == nil {
		if len(t.histories) >= maxHistories {
			return
		}
		h = new(history)
		t.histories[s] = h
	}
	for range min(n, repeatedly) {
		copy(h.times[1:], h.times[:])
		h.times[0] = now
	}
	if !isRecent(h.clientAt) {
		h.client, h.clientAt = client, now
	}
}

func isRecent(at time.Time) bool { return time.Since(at) < Window }

// Forget discards the events of s, whose cause is known to be gone.
func (t *Tracker) Forget(s Symptom) {
	s.Client = ""
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.histories, s)
}

// SetCondition records whether the lasting condition s holds. It replaces any condition with the same cause.
func (t *Tracker) SetCondition(s Symptom, holds bool) {
	if holds {
		t.SetConditions(s.Cause, []Symptom{s})
	} else {
		t.SetConditions(s.Cause, nil)
	}
}

// SetConditions replaces the lasting conditions that have the given cause with those in list.
func (t *Tracker) SetConditions(cause Cause, list []Symptom) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conditions[cause] = list
}

// CountRefusals counts n refused requests that the protocol's statistics do not count as failed.
func (t *Tracker) CountRefusals(protocol string, n uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.refusals[protocol] += n
}

// Refusals returns the totals of [Tracker.CountRefusals] by protocol.
func (t *Tracker) Refusals() map[string]uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.refusals)
}

// List returns the current symptoms in a stable order, the most urgent first. It also frees the outdated ones.
func (t *Tracker) List() []Symptom {
	list := t.collect()
	slices.SortFunc(list, compare)
	return slices.Compact(list)
}

func (t *Tracker) collect() []Symptom {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := t.expiringCertificates()
	for _, conditions := range t.conditions {
		list = append(list, conditions...)
	}
	for s, h := range t.histories {
		switch {
		case !isRecent(h.times[0]):
			delete(t.histories, s)
		case isRecent(h.times[rules[s.Cause].minEvents-1]):
			s.Client = h.client
			list = append(list, s)
		}
	}
	for _, reported := range t.reports {
		list = append(list, reported...)
	}
	return list
}

func compare(a, b Symptom) int {
	return cmp.Or(
		cmp.Compare(slices.Index(Kinds, a.Kind()), slices.Index(Kinds, b.Kind())),
		cmp.Compare(a.Cause, b.Cause),
		a.Expires.Compare(b.Expires),
		cmp.Compare(a.Proxy, b.Proxy),
		cmp.Compare(a.Protocol, b.Protocol),
		cmp.Compare(a.Command, b.Command),
		cmp.Compare(a.DB, b.DB),
		cmp.Compare(a.Failure, b.Failure),
		cmp.Compare(a.Client, b.Client),
		cmp.Compare(a.CA, b.CA),
		cmp.Compare(a.Detail, b.Detail))
}

// abridge returns the first maxPerCause symptoms of each cause, and how many symptoms of each cause it has omitted.
func abridge(list []Symptom) (kept []Symptom, omitted map[Cause]int) {
	omitted = make(map[Cause]int)
	seen := make(map[Cause]int)
	for _, s := range list {
		seen[s.Cause]++
		if seen[s.Cause] <= maxPerCause {
			kept = append(kept, s)
		} else {
			omitted[s.Cause]++
		}
	}
	return kept, omitted
}

// Warnings returns the descriptions of the current symptoms by kind. Their number is bounded.
func (t *Tracker) Warnings() map[string][]string {
	warnings := make(map[string][]string)
	list, omitted := abridge(mergeProxies(t.List()))
	for i, s := range list {
		text := s.String()
		isLastOfCause := i+1 == len(list) || list[i+1].Cause != s.Cause
		if isLastOfCause && omitted[s.Cause] > 0 {
			text += fmt.Sprintf(" (and %d more like this)", omitted[s.Cause])
		}
		warnings[s.Kind()] = append(warnings[s.Kind()], text)
	}
	return warnings
}
