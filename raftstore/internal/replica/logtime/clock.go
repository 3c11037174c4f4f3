// Package logtime has the time by which sessions expire: that of the log's stamps, which goes on between them
// ([Clock]), and what the voters' wall clocks have to say about it ([Voters]).
package logtime

import (
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// A Moment is what some clock said at one time, in ms since 1970. That time has a monotonic reading.
type Moment struct {
	MS uint64
	At time.Time
}

// On is what the clock says later, if it goes as fast as this machine's monotonic clock.
func (m Moment) Extrapolate(now time.Time) uint64 {
	return m.MS + uint64(max(0, now.Sub(m.At))/time.Millisecond)
}

// MaxReportAge is how long what the voters' clocks agreed on counts.
const MaxReportAge = 5 * time.Second

// slewing bounds how much a follower's log clock loses against its monotonic clock: one part in so many. Quartz clocks
// are off by a tenth of that at most.
const slewDivisor = 1000

// A Clock is the time by which sessions expire, in ms since 1970, as this node goes on with it: from a stamp in the
// log, as fast as its monotonic clock. So the log's time never stands still, and never goes back.
//
// The voters' wall clocks have their say in the stamps of new entries only, see Next. A leader reads by stamps that
// have been committed, and a new leader has those in its log: reads never go by a time that the next leader does not
// know. The zero value is ready for use.
type Clock struct {
	base atomic.Pointer[Moment] // what reads go by; nil: no stamp has been seen; stored with mu held

	mu     sync.Mutex
	median Moment    // what the voters' clocks said last; its at is zero: they have not agreed yet
	seen   uint64    // the last stamp that Follow was told
	slewed time.Time // when this clock was last held against the leader's, or was the leader's
}

// Read is the log's time now, 0 before the first stamp.
func (c *Clock) Read() uint64 {
	b := c.base.Load()
	if b == nil {
		return 0
	}
	return b.Extrapolate(time.Now())
}

// Reach notes a stamp that has been applied, on a node that leads.
func (c *Clock) Advance(stamp uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.forward(stamp, now)
	c.slewed = now
}

// forward has the clock say no less than a stamp. Called with mu held.
func (c *Clock) forward(stamp uint64, now time.Time) {
	if b := c.base.Load(); stamp > 0 && (b == nil || stamp > b.Extrapolate(now)) {
		c.base.Store(&Moment{stamp, now})
	}
}

// Follow notes a stamp that was applied while another node leads. Should this node come to lead, it goes on from there.
// News may be late, so the latest is not always the best; but what makes this clock faster than the leader's in the
// long run is its own pace, and that is corrected slowly.
func (c *Clock) Follow(stamp uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.followLocked(stamp, time.Now())
}

// Told notes what the leader says the log's time is, when the last stamp applied is known. While the log's time is
// ahead of the voters' clocks there are stamps every minute, so a leader that says much more has gone mad.
func (c *Clock) FollowReported(ms, last uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); ms <= max(last, c.wall(now))+entry.LeapStep {
		c.followLocked(ms, now)
	}
}

func (c *Clock) followLocked(stamp uint64, now time.Time) {
	if stamp <= c.seen {
		return
	}
	if b := c.base.Load(); b != nil && stamp < b.Extrapolate(now) && !c.slewed.IsZero() {
		fast := time.Duration(b.Extrapolate(now)-stamp) * time.Millisecond
		c.base.Store(&Moment{b.MS, b.At.Add(min(fast, now.Sub(c.slewed)/slewDivisor))})
	}
	c.forward(stamp, now)
	c.seen, c.slewed = stamp, now
}

// Agree notes what the voters' clocks say now.
func (c *Clock) SetMedian(ms uint64, now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.median = Moment{ms, now}
}

// Agrees tells whether the voters' clocks have agreed lately.
func (c *Clock) HasMedian() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.wall(time.Now()) > 0
}

// wall is the time of the voters' clocks, 0 when it is not known. Called with mu held.
func (c *Clock) wall(now time.Time) uint64 {
	if c.median.At.IsZero() || now.Sub(c.median.At) > MaxReportAge {
		return 0
	}
	return c.median.Extrapolate(now)
}

// Next is the stamp of the next entry, when that of the last one applied is known. It is the time of the voters'
// clocks, unless the log's time is ahead of that.
func (c *Clock) Next(last uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.nextLocked(last, time.Now())
}

func (c *Clock) nextLocked(last uint64, now time.Time) uint64 {
	c.forward(last, now)
	stamp := c.wall(now)
	if b := c.base.Load(); b != nil {
		stamp = max(stamp, b.Extrapolate(now))
	}
	return min(stamp, entry.LastStamp) // which a leader that has gone mad may have reached
}

// Behind is how far the log's time is behind the voters' clocks: the next entry's stamp makes up for it. It is less
// than 0 when the log's time is ahead, and 0 while the clocks are not known.
func (c *Clock) Behind() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	wall, read := c.wall(now), uint64(0)
	if b := c.base.Load(); b != nil {
		read = b.Extrapolate(now)
	}
	if wall == 0 {
		return 0
	}
	const maxMillis = int64(math.MaxInt64 / time.Millisecond)
	return time.Duration(max(-maxMillis, int64(wall-read))) * time.Millisecond
}

// Wall is a time of a wall clock in ms since 1970, 0 for one before that.
func Wall(t time.Time) uint64 { return uint64(max(0, t.UnixMilli())) }
