package batch

import "time"

// A comeback has the next entry wait for the callers of the last one.
//
// Callers that write one thing after the other are back soon after they were answered. If the next entry does not wait
// for them, they fall into two groups that take turns: each operation waits for two entries, and the nodes write twice
// as many. Callers that are independent of each other don't come back, and a wait only delays them. So after each wait
// in vain, twice as many entries go out without one.
type comeback struct {
	wake func() // is called when a wait has been in vain

	want  int       // waiting operations that end the wait; 0: there is no wait
	until time.Time // when it has been in vain
	timer *time.Timer
	rest  int // entries without a wait, after the last wait in vain
	skip  int // how many of these are still to come
}

const (
	// mostComeback is the longest wait. A wait is no longer than the last entry took, either: then it gains nothing.
	mostComeback = 5 * time.Millisecond
	// mostRest bounds comeback.rest.
	mostRest = 127
)

// expect begins a wait, unless there are to be none for now. The last entry took so long and has answered so many
// operations, and so many others wait.
func (c *comeback) expect(now time.Time, took time.Duration, answered, waiting int) {
	want := waiting + answered - answered/8 // some are always late
	if c.skip > 0 || answered == 0 || want == 1 {
		c.skip = max(0, c.skip-1)
		return
	}
	most := min(took, mostComeback)
	c.want, c.until, c.timer = want, now.Add(most), time.AfterFunc(most, c.wake)
}

// holds tells whether so many operations are to wait for more.
func (c *comeback) holds(now time.Time, waiting int) bool {
	return waiting < c.want && now.Before(c.until)
}

// end ends the wait, if there is one: an entry goes out.
func (c *comeback) end(now time.Time) {
	if c.want == 0 {
		return
	}
	c.want = 0
	c.timer.Stop()
	if now.Before(c.until) {
		c.rest /= 2
	} else {
		c.rest = min(2*c.rest+1, mostRest)
		c.skip = c.rest
	}
}
