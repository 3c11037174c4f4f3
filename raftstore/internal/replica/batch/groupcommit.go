package batch

import "time"

// groupCommitDelay briefly holds the next log entry, so that the clients just served can join it.
//
// A client that writes sequentially sends its next write soon after each response. Without the delay, such clients
// split into two alternating groups: each write waits for two entries, and the nodes write twice as many entries.
// Independent clients do not return like this, and the delay only slows them down. So each time a delay times out, the
// number of entries that skip the delay doubles (exponential backoff).
//
// With the delay, 2 to 16 sequential writers reach 1.4 to 1.7 times the throughput, and 64 writers about 1.1 times.
type groupCommitDelay struct {
	wake func() // called when a delay times out

	want     int       // the number of queued operations that ends the delay; 0 if no delay is active
	deadline time.Time // when the active delay times out
	timer    *time.Timer
	backoff  int // backoff is how many log entries skip the group commit delay after a delay has timed out.
	skip     int // skip is how many more log entries will be proposed without a group commit delay.
}

const (
	// maxGroupCommitDelay is the longest time for which an entry is held to collect more writes. The delay is also
	// capped at the previous entry's latency, beyond which waiting gains nothing.
	maxGroupCommitDelay = 5 * time.Millisecond
	// maxDelayBackoff is the maximum number of consecutive entries that skip the group commit delay.
	maxDelayBackoff = 127
)

// start begins to delay the next log entry, after the previous entry has completed. It does nothing while delays are
// suspended because earlier ones timed out. The parameters took and completed are the previous entry's latency and
// number of operations. The parameter waiting is the number of operations already queued.
func (d *groupCommitDelay) start(now time.Time, took time.Duration, completed, waiting int) {
	// Delay the next log entry until seven eighths of the clients that were just served have sent their next write.
	want := waiting + completed - completed/8
	if d.skip > 0 || completed == 0 || want == 1 {
		d.skip = max(0, d.skip-1)
		return
	}
	delay := min(took, maxGroupCommitDelay)
	d.want = want
	d.deadline = now.Add(delay)
	d.timer = time.AfterFunc(delay, d.wake)
}

// holds reports whether the next log entry should still be delayed. waiting is the number of queued operations.
func (d *groupCommitDelay) holds(now time.Time, waiting int) bool {
	return waiting < d.want && now.Before(d.deadline)
}

// end stops the active delay, if any, when a log entry is proposed. If the delay timed out, waiting did not help, so
// end makes more of the following entries skip the delay. Otherwise it halves that backoff.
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
