package logtime

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

const noon = 1_700_000_000_000 // Unix milliseconds

func ms(d time.Duration) uint64 { return noon + uint64(d.Milliseconds()) }

// checkClock checks that c.Read returns read and that c.Next(last) returns next. what labels the failure message.
func checkClock(t *testing.T, c *Clock, what string, last, read, next uint64) {
	t.Helper()
	if r, n, again := c.Read(), c.Next(last), c.Read(); r != read || n != next || again != read {
		t.Errorf("%s: reads %+d, then %+d, want %+d; stamp %+d, want %+d", what,
			int64(r-noon), int64(again-noon), int64(read-noon), int64(n-noon), int64(next-noon))
	}
}

// TestMaxTimestamp checks that Next never exceeds entry.LastStamp, even after a faulty leader has used that timestamp.
// No node could decode an entry with a later timestamp.
func TestMaxTimestamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(Clock)
		c.Advance(entry.LastStamp)
		synctest.Sleep(time.Second)
		checkClock(t, c, "a second after the end of time", entry.LastStamp, entry.LastStamp+1000, entry.LastStamp)
	})
}

// TestLeaderClock checks that the leader's clock continues from the timestamp of the newest log entry. The voters' wall
// clocks must affect only the timestamps of new entries. Clock.Read must not reflect them until such an entry has been
// applied.
func TestLeaderClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s, h = time.Second, time.Hour
		c := new(Clock)
		if r, n := c.Read(), c.Next(0); r != 0 || n != 0 || c.HasMedian() {
			t.Errorf("zero Clock: Read = %d, Next = %d, want 0, 0", r, n)
		}
		c.SetMedian(noon, time.Now())
		if r, n := c.Read(), c.Next(0); r != 0 || n != noon || !c.HasMedian() {
			t.Errorf("new cluster: Read = %d, Next = %d, want 0, noon", r, n)
		}
		c.Advance(noon)
		synctest.Sleep(s)
		checkClock(t, c, "a second later", noon, ms(s), ms(s))
		c.SetMedian(ms(h), time.Now())
		checkClock(t, c, "the clocks are put forward", noon, ms(s), ms(h))
		if b := c.Behind(); b != h-s {
			t.Errorf("Behind = %v", b)
		}
		synctest.Sleep(s)
		c.Advance(ms(h))
		checkClock(t, c, "the new time is applied", ms(h), ms(h), ms(h+s))
		c.SetMedian(ms(0), time.Now())
		checkClock(t, c, "the clocks are set back", ms(h), ms(h), ms(h))
		synctest.Sleep(5 * s)
		checkClock(t, c, "five seconds later", ms(h), ms(h+5*s), ms(h+5*s))
		if b := c.Behind(); b != -h {
			t.Errorf("Behind = %v", b)
		}
		c.SetMedian(ms(2*h), time.Now())
		synctest.Sleep(MaxReportAge + time.Millisecond)
		checkClock(t, c, "the median is stale", ms(h), ms(h+10*s+time.Millisecond), ms(h+10*s+time.Millisecond))
	})
}

// TestFollowerClock checks how a follower's clock tracks the leader's timestamps. A clock that is behind must jump
// forward. A clock that is ahead must be slowed only gradually.
func TestFollowerClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s, h = time.Second, time.Hour
		began := time.Now()
		passed := func() uint64 { return uint64(time.Since(began).Milliseconds()) }
		within := func(what string, c *Clock, least, most time.Duration) {
			t.Helper()
			if off := time.Duration(int64(c.Read()-noon-passed())) * time.Millisecond; off < least || off > most {
				t.Errorf("%s: it is off by %v, want %v to %v", what, off, least, most)
			}
		}
		c := new(Clock)
		c.Follow(noon + passed())
		within("the first stamp", c, 0, 0)
		for range 100 {
			stamp := noon + passed()
			synctest.Sleep(s)
			c.Follow(stamp)
		}
		within("stamps that take a second to come", c, -105*time.Millisecond, -95*time.Millisecond)
		c.Follow(noon + passed())
		within("one that is quicker", c, 0, 0)
		synctest.Sleep(h)
		c.Follow(noon + passed() - 500) // The leader's clock has fallen half a second behind.
		within("its own pace is corrected", c, -500*time.Millisecond, -500*time.Millisecond)
		c.Follow(noon + passed() + uint64(h.Milliseconds()))
		within("the leader's time has gone forward", c, h, h)
	})
}

// TestImplausibleLeaderTime checks that a follower ignores a time reported by the leader if it is far ahead of both the
// last timestamp and the voters' clocks.
func TestImplausibleLeaderTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const m, h = time.Minute, time.Hour
		c := new(Clock)
		c.Follow(noon)
		for _, said := range []struct{ told, last, want uint64 }{
			{entry.LastStamp, noon, noon}, {ms(h), noon, noon}, {ms(m), noon, ms(m)}, {ms(h), ms(h - m), ms(h)},
		} {
			if c.FollowReported(said.told, said.last); c.Read() != said.want {
				t.Errorf("after FollowReported(%d, %d): Read = %d, want %d", said.told, said.last, c.Read(), said.want)
			}
		}
		c.SetMedian(ms(5*h), time.Now())
		if c.FollowReported(ms(5*h+m), noon); c.Read() != ms(5*h+m) {
			t.Errorf("Read = %d, want the leader's time, which matches the voters' clocks", c.Read())
		}
	})
}

// TestClockIsMonotonic checks that, under random wall-clock jumps, the log time advances at least as fast as real time,
// even if it is read several times per millisecond. It also checks that no new timestamp is below the log time.
func TestClockIsMonotonic(t *testing.T) {
	const seed = 5
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(seed, seed))
		c := new(Clock)
		c.Advance(noon)
		base, since := uint64(noon), time.Now()
		for i := range 100_000 {
			synctest.Sleep(time.Duration(r.IntN(700)) * time.Microsecond)
			if r.IntN(10) == 0 {
				c.SetMedian(noon+uint64(r.IntN(600_000)), time.Now())
			}
			least := base + uint64(time.Since(since).Milliseconds())
			read := c.Read()
			stamp := c.Next(read - uint64(r.IntN(10)))
			if read < least || stamp < read {
				t.Fatalf("step %d: Read = %d (%d ms too low), Next = %d", i, read, int64(least-read), stamp)
			}
			if r.IntN(10) == 0 {
				c.Advance(stamp)
			}
			if read > least {
				base, since = read, time.Now()
			}
		}
	})
}

func TestWallBeforeEpoch(t *testing.T) {
	if w := Wall(time.Unix(-5, 0)); w != 0 {
		t.Errorf("Wall before 1970 = %d, want 0", w)
	}
}
