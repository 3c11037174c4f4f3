package memberhealth

import "time"

// A leader that cannot commit
//
// Heartbeats are small, so they pass a link that is throttled or drops large packets, while log entries do not. A
// stalled commit alone is no reason to yield, because slow disks and overload would stall the next leader too. So the
// leader runs a link test, which times the delivery of a large message to a quorum. The leader yields only if:
//
//  1. Another voter has passed the test without the leader's help.
//  2. The leader has not passed it in linkHandicap times that voter's time, nor within a minimum time.
//  3. Commits have remained slow throughout.
//
// The minimum time doubles whenever this node yields, until it has led without a stall. A load that slows down every
// leader's test therefore stops moving the leadership.

const (
	// linkHandicap is how many times longer than another voter the leader may take for the link test. It is large
	// because the leader's test shares its links with log entries, while the followers' links are idle.
	linkHandicap = 8
	// maxDoublings limits how often the minimum time for the leader's link test doubles.
	maxDoublings = 5
)

// A StallDetector tracks whether a leader's commits are slow. It is not safe for concurrent use.
type StallDetector struct {
	// Patience is the minimum time for the leader's link test. A commit is slow if it takes half as long.
	Patience time.Duration

	term      uint64
	index     uint64    // index is the log entry whose commit is being timed.
	appended  time.Time // appended is when that entry was first seen.
	elected   time.Time
	lastSlow  time.Time // lastSlow is the last time at which an entry of this term was overdue.
	doublings int
}

// Observe records the term, last log index and commit index of the leader. It reports whether a commit was slow within
// the last d.Patience.
func (d *StallDetector) Observe(term, last, commit uint64, now time.Time) (stalled bool) {
	if term != d.term {
		d.term = term
		d.index = 0
		d.elected = now
		d.lastSlow = time.Time{}
	}
	if commit >= d.index {
		d.index, d.appended = last, now
	} else if now.Sub(d.appended) >= d.Patience/2 {
		d.lastSlow = now
	}
	if now.Sub(d.elected) >= 2*d.Patience && now.Sub(d.lastSlow) >= time.Minute {
		d.doublings = 0
	}
	return now.Sub(d.lastSlow) < d.Patience
}

// TimeLimit returns the time within which the leader must pass the link test, given that another voter needed
// the time rival.
func (d *StallDetector) TimeLimit(rival time.Duration) time.Duration {
	return max(d.Patience<<d.doublings, linkHandicap*rival)
}

// RecordYield records that this node has given up leadership after a link test.
func (d *StallDetector) RecordYield() { d.doublings = min(d.doublings+1, maxDoublings) }
