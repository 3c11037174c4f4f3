package symptom

import (
	"sync/atomic"
	"time"
)

// This file finds the symptom ShortTTL. Apache httpd's mod_socache_dc asks for a TTL below one second, whatever httpd's
// settings are. A client may also mean such a TTL, so a server changes it only if the operator sets -mintimeout.

const (
	// minJudgedSessions is how many sessions must be added within the Window before their TTLs are judged.
	minJudgedSessions = 20
	// minShortPercent is the share of short TTLs that counts as nearly all.
	minShortPercent = 90
	// ttlSampleInterval is the step in which old sessions leave the Window.
	ttlSampleInterval = time.Minute
)

// A ttlCounter counts the added sessions by the length of their TTL.
type ttlCounter struct {
	short, long atomic.Uint64
	samples     []ttlSample // earlier counts, oldest first; guarded by Tracker.mu
	start       ttlSample   // the counts at the start of the Window; guarded by Tracker.mu
}

type ttlSample struct {
	at          time.Time
	short, long uint64
}

// NoteSession counts a session that a client adds with the given TTL. It costs one atomic addition.
func (t *Tracker) NoteSession(ttl time.Duration) {
	if ttl < time.Second {
		t.ttls.short.Add(1)
	} else {
		t.ttls.long.Add(1)
	}
}

// CheckTTLs sets or ends the symptom ShortTTL, and reports whether it holds. Call it at least once per minute.
func (t *Tracker) CheckTTLs() bool {
	t.mu.Lock()
	short, long := t.ttls.recent()
	t.mu.Unlock()
	holds := short+long >= minJudgedSessions && 100*short >= minShortPercent*(short+long)
	t.SetCondition(Symptom{Cause: ShortTTL}, holds)
	return holds
}

// recent returns how many sessions were added within the Window.
func (c *ttlCounter) recent() (short, long uint64) {
	now := ttlSample{time.Now(), c.short.Load(), c.long.Load()}
	for len(c.samples) > 0 && !isRecent(c.samples[0].at) {
		c.start, c.samples = c.samples[0], c.samples[1:]
	}
	if len(c.samples) == 0 || time.Since(c.samples[len(c.samples)-1].at) >= ttlSampleInterval {
		c.samples = append(c.samples, now)
	}
	return now.short - c.start.short, now.long - c.start.long
}
