package proxy

import (
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
)

// wheelSlots is the number of slots in the timing wheel that tracks request deadlines. The slots normally span at least
// twice the request timeout. A deadline beyond that span wraps around: the request still expires on time, but is
// examined on each turn of the wheel.
const wheelSlots = 64

// A wheel is a hashed timing wheel. It groups requests by the time step (tick) in which their deadline falls, so that
// overdue requests can be found without scanning all requests. Adding and removing a request take constant time, in any
// order.
type wheel struct {
	tick  time.Duration
	began time.Time
	// lastTick is the tick in which the wheel was last searched for overdue requests. The next search starts at this
	// same tick, because more requests may have been added with a deadline in it.
	lastTick int64
	count    int
	slots    [wheelSlots]ilist.List[call, *call] // requests, indexed by deadline (in ticks) modulo wheelSlots
}

func newWheel(tick time.Duration) wheel { return wheel{tick: tick, began: time.Now()} }

// tickOf returns the number of whole ticks between the creation of the timing wheel and the time t.
func (w *wheel) tickOf(t time.Time) int64 { return int64(t.Sub(w.began) / w.tick) }

// add inserts the request c into the timing wheel. If c's deadline has already passed, the next search for overdue
// requests finds c.
func (w *wheel) add(c *call) {
	c.slot = int(max(w.tickOf(c.deadline), w.lastTick) % wheelSlots)
	w.slots[c.slot].Push(c)
	w.count++
}

// remove deletes the request c from the timing wheel, which must contain it.
func (w *wheel) remove(c *call) {
	w.slots[c.slot].Remove(c)
	w.count--
}

// overdue calls the given function for each request whose deadline is before now. The function may remove that request
// from the timing wheel.
func (w *wheel) overdue(now time.Time, do func(*call)) {
	last := w.tickOf(now)
	for t := max(w.lastTick, last-wheelSlots+1); t <= last; t++ {
		w.each(t, func(c *call) {
			if c.deadline.Before(now) {
				do(c)
			}
		})
	}
	w.lastTick = max(w.lastTick, last)
}

// all calls the given function for each request in the timing wheel, roughly in deadline order. The function may remove
// that request from the wheel.
func (w *wheel) all(do func(*call)) {
	for i := range int64(wheelSlots) {
		w.each(w.lastTick+i, do)
	}
}

func (w *wheel) each(tick int64, do func(*call)) {
	slot := &w.slots[tick%wheelSlots]
	for c := slot.First(); c != nil; {
		next := slot.Next(c)
		do(c)
		c = next
	}
}
