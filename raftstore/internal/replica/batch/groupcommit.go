package batch

import "time"

// A comeback has the next entry wait for the callers of the last one.
//
// Callers that write one thing after the other are back soon after they were answered. If the next entry does not wait
// for them, they fall into two groups that take turns: each operation waits for two entries, and the nodes write twice
// as many. Callers that are independent of each other don't come back, and a wait only delays them. So after each wait
// in vain, twice as many entries go out without one.
type groupCommitDelay struct {
	wake func() // is called when a wait has been in vain

	want     int       // waiting operations that end the wait; 0: there is no wait
	deadline time.Time // when it has been in vain
	timer    *time.Timer
	backoff  int // entries without a wait, after the last wait in vain
	skip     int // how many of these are still to come
}

const (
	// maxGroupCommitDelay is the longest wait. A wait is no longer than the last entry took, either: then it gains nothing.
	maxGroupCommitDelay = 5 * time.Millisecond
	// maxDelayBackoff bounds comeback.rest.
	maxDelayBackoff = 127
)

// expect begins a wait, unless there are to be none for now. The last entry took so long and has answered so many
// operations, and so many others wait.
func (d *groupCommitDelay) start(now time.Time, took time.Duration, completed, waiting int) {
	want := waiting + completed - completed/8 // some are always late
	if d.skip > 0 || completed == 0 || want == 1 {
		d.skip = max(0, d.skip-1)
		return
	}
	delay := min(took, maxGroupCommitDelay)
	d.want, d.deadline, d.timer = want, now.Add(delay), time.AfterFunc(delay, d.wake)
}

// holds tells whether so many operations are to wait for more.
func (d *groupCommitDelay) holds(now time.Time, waiting int) bool {
	return waiting < d.want && now.Before(d.deadline)
}

// end ends the wait, if there is one: an entry goes out.
func (d *groupCommitDelay) end(now time.Time) {
	if d.want == 0 {
		return
	}
	d.want = 0
	d.timer.Stop()
	if now.Before(d.deadline) {
		d.backoff /= 2
	} else {
		d.backoff = min(2*d.backoff+1, maxDelayBackoff)
		d.skip = d.backoff
	}
}
