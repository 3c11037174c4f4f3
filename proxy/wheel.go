package proxy

import (
	"time"

	"github.com/distcache/distcache/internal/base/ilist"
)

// wheelSlots is the number of slots in the timing wheel that tracks request deadlines. A deadline is normally less than
// half a revolution away, unless Config.Timeout is very long. A request with a more distant deadline still expires on
// time, but is examined once per revolution.
const wheelSlots = 64

// A wheel is a hashed timing wheel. It groups calls by the tick of their deadline, so that overdue calls can be found
// without scanning all calls. Calls may be added in any order, and add and remove take constant time.
type wheel struct {
	tick  time.Duration
	began time.Time
	// lastTick is the tick at which the wheel was last searched for overdue calls. Calls may have been added to that
	// tick's slot since then.
	lastTick int64
	count    int
	slots    [wheelSlots]ilist.List[call, *call] // calls, indexed by deadline tick modulo wheelSlots
}

func newWheel(tick time.Duration) wheel { return wheel{tick: tick, began: time.Now()} }

// tickOf returns the number of the tick that contains t.
func (w *wheel) tickOf(t time.Time) int64 { return int64(t.Sub(w.began) / w.tick) }

// add inserts c into the wheel. If c's deadline has already passed, the next call to overdue finds it.
func (w *wheel) add(c *call) {
	c.slot = int(max(w.tickOf(c.deadline), w.lastTick) % wheelSlots)
	w.slots[c.slot].Push(c)
	w.count++
}

// remove deletes c, which must be in the wheel.
func (w *wheel) remove(c *call) {
	w.slots[c.slot].Remove(c)
	w.count--
}

// overdue calls do for each call whose deadline is before now. do may remove the call.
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

// all calls do for each call, roughly in the order of their deadlines. do may remove the call.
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
