package batch

import (
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// TestSmallBesideLarge checks that a backlog of large operations neither delays small operations for long nor causes
// their rejection. Large operations must still make progress, stay in order per client, and be rejected only under
// overload.
func TestSmallBesideLarge(t *testing.T) {
	// The first constant is the duration of the test. The second is the latency of one large log entry.
	const lasts, each = 5 * time.Second, 30 * time.Millisecond
	for _, clients := range []int{24, 200} {
		synctest.Test(t, func(t *testing.T) {
			var took time.Duration // the latency of the most recently proposed entry
			l := &slowLeader{took: func() time.Duration { return took }}
			last := make(map[string]uint64)
			opts := testOptions(nil, 64<<10, 1)
			opts.LogBytes = 0
			opts.Raft = proposerFunc(func(data []byte) func() ([]entry.Result, error) {
				took = each
				if len(data) < 32<<10 {
					took /= 10
				}
				h, ops, err := entry.ParseHeader(data)
				testutil.OK(t, err)
				for range h.Count {
					var op entry.Op
					ops, err = entry.NextOp(ops, &op)
					testutil.OK(t, err)
					if last[string(op.ID)] >= op.Counter {
						t.Errorf("operation %d of %s was reordered", op.Counter, op.ID)
					}
					last[string(op.ID)] = op.Counter
				}
				return l.Propose(data)
			})
			b := New(opts)
			var wg sync.WaitGroup
			write := func(o *loadResult, id string, data []byte, pause time.Duration) {
				for began, n := time.Now(), uint64(1); time.Since(began) < lasts; n++ {
					sent, done := time.Now(), make(chan error, 1)
					op := entry.Op{Kind: entry.Store, ID: []byte(id), Data: data, Identity: entry.Identity{Counter: n}}
					b.Submit(noDeadline, []entry.Op{op}, func(_ []entry.Result, err error) { done <- err })
					switch err := <-done; {
					case err != nil:
						o.refused++
					case time.Since(sent) > 3*each:
						o.late++
					default:
						o.succeeded++
					}
					time.Sleep(pause)
				}
			}
			few, many := make([]loadResult, 64), make([]loadResult, clients)
			for i := range many {
				wg.Go(func() { write(&many[i], fmt.Sprint("large", i), make([]byte, 60<<10), 10*time.Millisecond) })
			}
			for i := range few {
				pause := time.Duration(i+1) * time.Millisecond
				wg.Go(func() { write(&few[i], fmt.Sprint("small", i), []byte("data"), pause) })
			}
			wg.Wait()
			closeInTime(t, b)
			if o := sum(few); o.refused+o.late > 0 || o.succeeded == 0 {
				t.Errorf("small operations beside %d clients with large ones: %+v", clients, o)
			}
			o, can := sum(many), int(lasts/each)
			if o.succeeded+o.late < can/2 || clients*int(each) < int(maxExpectedWait) && o.refused > 0 {
				t.Errorf("large operations of %d clients: %+v; the capacity is %d entries", clients, o, can)
			}
		})
	}
}

func sum(all []loadResult) (o loadResult) {
	for _, one := range all {
		o.succeeded += one.succeeded
		o.refused += one.refused
		o.late += one.late
	}
	return o
}

// TestRestoreSharesTheLog checks that restoring a backup does not starve other clients. While they write, the restore
// must get about half of the log entries. Without them it must get all entries.
func TestRestoreSharesTheLog(t *testing.T) {
	for _, others := range []bool{true, false} {
		const took, lasts = 10 * time.Millisecond, 2 * time.Second
		restoring := 0
		synctest.Test(t, func(t *testing.T) {
			last := make(chan struct{}, 1) // a semaphore that lets one entry commit at a time
			b := New(testOptions(nil, 1<<10, 2))
			b.opts.Raft = proposerFunc(func(data []byte) func() ([]entry.Result, error) {
				h, ops, err := entry.ParseHeader(data)
				testutil.OK(t, err)
				kinds := make(map[bool]int)
				for range h.Count {
					var op entry.Op
					ops, err = entry.NextOp(ops, &op)
					testutil.OK(t, err)
					kinds[op.Kind == entry.Stage]++
				}
				if len(kinds) > 1 {
					t.Errorf("an entry restores sessions and has %d operations of others", kinds[false])
				}
				if kinds[true] > 0 {
					restoring++
				}
				return func() ([]entry.Result, error) {
					last <- struct{}{}
					time.Sleep(took)
					<-last
					return make([]entry.Result, h.Count), nil
				}
			})
			end := time.Now().Add(lasts)
			repeat := func(op entry.Op, pause time.Duration) {
				for time.Now().Before(end) {
					done := make(chan error, 1)
					b.Submit(noDeadline, []entry.Op{op}, func(_ []entry.Result, err error) { done <- err })
					testutil.OK(t, <-done)
					time.Sleep(pause)
				}
			}
			for range 8 {
				go repeat(entry.Op{Kind: entry.Stage, ID: []byte("restore")}, 0)
			}
			if others {
				go repeat(entry.Op{Kind: entry.Remove, ID: []byte("session")}, time.Millisecond)
			}
			synctest.Sleep(lasts + time.Second)
			closeInTime(t, b)
		})
		most := int(lasts / took)
		if got := restoring; others && (got < most/4 || got > most*3/4) || !others && got < most-2 {
			t.Errorf("%d of at most %d entries restore sessions, while others write: %v", got, most, others)
		}
	}
}

// TestPriorityWindowIsBounded checks that small operations keep priority for at most maxPause, even after a large entry
// that took an hour because the process was suspended.
func TestPriorityWindowIsBounded(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		b := New(testOptions(newGatedProposer(10), 1<<10, 2))
		defer closeInTime(t, b)
		b.await(func() ([]entry.Result, error) { return nil, nil },
			&batch{lane: &b.large, proposed: time.Now().Add(-time.Hour)})
		if left := time.Until(b.smallFirst.ends); left > maxPause {
			t.Errorf("small operations have priority for %v, want at most maxPause", left)
		}
	})
}

type proposerFunc func([]byte) func() ([]entry.Result, error)

func (p proposerFunc) Propose(data []byte, _ ...[]byte) func() ([]entry.Result, error) {
	return p(data)
}
