// Package groupcommit decides how long a batch waits for more operations, like PostgreSQL's commit_delay. A batch is a
// Raft log entry, or a request that a proxy forwards to the leader.
package groupcommit

import "time"

// A Delay briefly holds the next batch, so that the clients just served can join it. It is not safe for concurrent use.
//
// A client that writes sequentially sends its next write soon after each response. Without the delay, such clients
// split into two alternating groups: each write waits for two batches, and there are twice as many batches.
// Independent clients do not return like this, and the delay only slows them down. So each time a delay times out, the
// number of batches that skip the delay doubles (exponential backoff).
//
// With a delay of log entries, 2 to 16 sequential writers reach 1.4 to 1.7 times the throughput, and 64 writers about
// 1.1 times.
type Delay struct {
	// Wake is called in a new goroutine when a delay times out. The call may come after End.
	Wake func()

	want     int       // the number of queued operations that ends the delay; 0 if no delay is active
	deadline time.Time // when the active delay times out
	timer    *time.Timer
	backoff  int // backoff is how many batches skip the delay after a delay has timed out.
	skip     int // skip is how many more batches will start without a delay.
}

const (
	// maxDelay is the longest time for which a batch is held to collect more writes. The delay is also capped at the
	// previous batch's latency, beyond which waiting gains nothing.
	maxDelay = 5 * time.Millisecond
	// maxBackoff is the maximum number of consecutive batches that skip the delay.
	maxBackoff = 127
)

// Start begins to delay the next batch, after the previous batch has completed. It does nothing while delays are
// suspended because earlier ones timed out. The parameters took and completed are the previous batch's latency and
// number of operations. The parameter waiting is the number of operations already queued.
func (d *Delay) Start(now time.Time, took time.Duration, completed, waiting int) {
	// Delay the next batch until seven eighths of the clients that were just served have sent their next write.
	want := waiting + completed - completed/8
	if d.skip > 0 || completed == 0 || want == 1 {
		d.skip = max(0, d.skip-1)
		return
	}
	delay := min(took, maxDelay)
	d.want = want
	d.deadline = now.Add(delay)
	d.timer = time.AfterFunc(delay, d.Wake)
}

// Holds reports whether the next batch should still be delayed. waiting is the number of queued operations.
func (d *Delay) Holds(now time.Time, waiting int) bool {
	return waiting < d.want && now.Before(d.deadline)
}

// End stops the active delay, if any. If the delay timed out, waiting did not help, so End makes more of the following
// batches skip the delay. Otherwise it halves that backoff.
func (d *Delay) End(now time.Time) {
	if d.want == 0 {
		return
	}
	d.want = 0
	d.timer.Stop()
	if now.Before(d.deadline) {
		d.backoff /= 2
	} else {
		d.backoff = min(2*d.backoff+1, maxBackoff)
		d.skip = d.backoff
	}
}
