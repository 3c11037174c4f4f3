package logtime

import (
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

const noon = 1_700_000_000_000 // ms

func ms(d time.Duration) uint64 { return noon + uint64(d.Milliseconds()) }

// says makes sure of what a clock reads, from noon on, and what it gives as the next stamp.
func checkClock(t *testing.T, c *Clock, what string, last, read, next uint64) {
	t.Helper()
	if r, n, again := c.Read(), c.Next(last), c.Read(); r != read || n != next || again != read {
		t.Errorf("%s: reads %+d, then %+d, want %+d; stamp %+d, want %+d", what,
			int64(r-noon), int64(again-noon), int64(read-noon), int64(n-noon), int64(next-noon))
	}
}

// TestMaxTimestamp: a leader that has gone mad may have given the latest stamp that there is. Others give that again: no
// node could read an entry with a later one.
func TestMaxTimestamp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(Clock)
		c.Advance(entry.LastStamp)
		time.Sleep(time.Second)
		checkClock(t, c, "a second after the end of time", entry.LastStamp, entry.LastStamp+1000, entry.LastStamp)
	})
}

// A leader's time goes on from the last stamp. What the voters' clocks say is for the next entry, and is read by when
// that has been applied.
func TestLeaderClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const s, h = time.Second, time.Hour
		c := new(Clock)
		if r, n := c.Read(), c.Next(0); r != 0 || n != 0 || c.HasMedian() {
			t.Errorf("a clock that knows nothing reads %d, and gives %d", r, n)
		}
		c.SetMedian(noon, time.Now())
		if r, n := c.Read(), c.Next(0); r != 0 || n != noon || !c.HasMedian() {
			t.Errorf("of a new cluster it reads %d, and gives %d", r, n)
		}
		c.Advance(noon)
		time.Sleep(s)
		checkClock(t, c, "a second later", noon, ms(s), ms(s))
		c.SetMedian(ms(h), time.Now())
		checkClock(t, c, "the clocks are put forward", noon, ms(s), ms(h))
		if b := c.Behind(); b != h-s {
			t.Errorf("it is behind by %v", b)
		}
		time.Sleep(s)
		c.Advance(ms(h))
		checkClock(t, c, "an entry has said so", ms(h), ms(h), ms(h+s))
		c.SetMedian(ms(0), time.Now())
		checkClock(t, c, "and back", ms(h), ms(h), ms(h))
		time.Sleep(5 * s)
		checkClock(t, c, "time goes on from there", ms(h), ms(h+5*s), ms(h+5*s))
		if b := c.Behind(); b != -h {
			t.Errorf("it is behind by %v", b)
		}
		c.SetMedian(ms(2*h), time.Now())
		time.Sleep(MaxReportAge + time.Millisecond)
		checkClock(t, c, "nobody has answered for too long", ms(h), ms(h+10*s+time.Millisecond), ms(h+10*s+time.Millisecond))
	})
}

// Another leader's time is heard of, and its successor goes on from the best that it knows of it.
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
			time.Sleep(s)
			c.Follow(stamp)
		}
		within("stamps that take a second to come", c, -105*time.Millisecond, -95*time.Millisecond)
		c.Follow(noon + passed())
		within("one that is quicker", c, 0, 0)
		time.Sleep(h)
		c.Follow(noon + passed() - 500) // by the leader's clock it is half a second less
		within("its own pace is corrected", c, -500*time.Millisecond, -500*time.Millisecond)
		c.Follow(noon + passed() + uint64(h.Milliseconds()))
		within("the leader's time has gone forward", c, h, h)
	})
}

// What a leader says is believed as far as a stamp or the voters' clocks may be behind its own clock.
func TestImplausibleLeaderTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const m, h = time.Minute, time.Hour
		c := new(Clock)
		c.Follow(noon)
		for _, said := range []struct{ told, last, want uint64 }{
			{entry.LastStamp, noon, noon}, {ms(h), noon, noon}, {ms(m), noon, ms(m)}, {ms(h), ms(h - m), ms(h)},
		} {
			if c.FollowReported(said.told, said.last); c.Read() != said.want {
				t.Errorf("told %d after %d it reads %d, want %d", said.told, said.last, c.Read(), said.want)
			}
		}
		c.SetMedian(ms(5*h), time.Now())
		if c.FollowReported(ms(5*h+m), noon); c.Read() != ms(5*h+m) {
			t.Errorf("it does not follow a leader that goes by the voters' clocks: %d", c.Read())
		}
	})
}

// However the clocks jump and whatever comes from elsewhere, what is read never falls, and never rises by less than
// time passes, also when it is asked more often than every millisecond; no stamp is below that.
func TestClockIsMonotonic(t *testing.T) {
	const seed = 5
	synctest.Test(t, func(t *testing.T) {
		r := rand.New(rand.NewPCG(seed, seed))
		c := new(Clock)
		c.Advance(noon)
		base, since := uint64(noon), time.Now()
		for i := range 100_000 {
			time.Sleep(time.Duration(r.IntN(700)) * time.Microsecond)
			if r.IntN(10) == 0 {
				c.SetMedian(noon+uint64(r.IntN(600_000)), time.Now())
			}
			least := base + uint64(time.Since(since).Milliseconds())
			read := c.Read()
			stamp := c.Next(read - uint64(r.IntN(10)))
			if read < least || stamp < read {
				t.Fatalf("%d: it reads %d, %d ms too little, and gives %d", i, read, int64(least-read), stamp)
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
		t.Errorf("before 1970 it is %d", w)
	}
}
