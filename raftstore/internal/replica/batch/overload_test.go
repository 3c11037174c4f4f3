package batch

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// A slowLeader carries out one entry after the other.
type slowLeader struct {
	last   <-chan struct{}
	took   func() time.Duration // how long the next entry takes
	maxOps int                  // operations of an entry
}

func (l *slowLeader) Propose(data []byte, _ ...[]byte) func() ([]entry.Result, error) {
	before, done := l.last, make(chan struct{})
	l.last = done
	return func() ([]entry.Result, error) {
		defer close(done)
		if before != nil {
			<-before
		}
		time.Sleep(l.took())
		h, _, err := entry.ParseHeader(data)
		l.maxOps = max(l.maxOps, h.Count)
		return make([]entry.Result, h.Count), err
	}
}

// An outcome is what became of a load.
type loadResult struct {
	sent, succeeded, refused, late int
}

// load sends operations of clients that wait for two seconds each, one after the other at the same intervals.
func runLoad(t *testing.T, l *slowLeader, opts Options, every, lasts time.Duration) (o loadResult) {
	var mu sync.Mutex // o's
	synctest.Test(t, func(t *testing.T) {
		opts.Raft = l
		b := New(opts)
		for began := time.Now(); time.Since(began) < lasts; time.Sleep(every) {
			o.sent++
			sent, done := time.Now(), make(chan error, 1)
			p := b.Submit(removeOps("a session of a client"), func(_ []entry.Result, err error) { done <- err })
			go func() {
				var err error
				var late bool
				select {
				case err = <-done:
				case <-time.After(queueTimeout):
					if late = true; p != nil {
						b.Withdraw(p)
					}
				}
				mu.Lock()
				defer mu.Unlock()
				switch {
				case late:
					o.late++
				case err == nil:
					o.succeeded++
				case time.Since(sent) > 50*time.Millisecond:
					t.Errorf("refused after %v", time.Since(sent))
				default:
					o.refused++
				}
			}()
		}
		time.Sleep(time.Minute)
		b.Close()
	})
	return o
}

// A leader that is asked for more than it can carry out carries out as much as it can, in time, and refuses the rest at
// once.
func TestOverload(t *testing.T) {
	const each, lasts = 20 * time.Millisecond, 5 * time.Second
	for _, every := range []time.Duration{time.Millisecond, 100 * time.Microsecond} {
		l := &slowLeader{took: func() time.Duration { return each }}
		o := runLoad(t, l, testOptions(nil, 500, 2), every, lasts)
		can := int(lasts/each) * l.maxOps
		if o.succeeded < can*9/10 || o.refused == 0 { // some are late until the leader knows its pace
			t.Errorf("an operation every %v: %+v; it can do %d", every, o, can)
		}
	}
}

// A leader that could do a little more refuses nobody because one write took long.
func TestOneSlowWrite(t *testing.T) {
	n := 0
	l := &slowLeader{took: func() time.Duration {
		if n++; n%200 == 0 {
			return time.Second
		}
		return 20 * time.Millisecond
	}}
	if o := runLoad(t, l, testOptions(nil, 500, 2), 4*time.Millisecond, 30*time.Second); o.succeeded != o.sent {
		t.Errorf("%+v: all could have been answered", o)
	}
}
