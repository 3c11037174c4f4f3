package batch

import (
	"bytes"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/distcache/distcache/internal/test/testutil"
	"github.com/distcache/distcache/raftstore/internal/format/entry"
)

// A recordingRaft commits every entry at once, and keeps its operations.
type recordingRaft struct{ ops []entry.Op }

func (r *recordingRaft) Propose(data []byte, _ ...[]byte) func() ([]entry.Result, error) {
	h, rest, err := entry.ParseHeader(data)
	for i := 0; i < h.Count && err == nil; i++ {
		var op entry.Op
		rest, err = entry.NextOp(rest, &op)
		r.ops = append(r.ops, op)
	}
	return func() ([]entry.Result, error) { return make([]entry.Result, h.Count), err }
}

func startRecording(t *testing.T, opts Options) (*Batcher, *recordingRaft) {
	raft := new(recordingRaft)
	opts.Raft, opts.Limit, opts.InFlight = raft, 1<<10, 1
	opts.Level, opts.Observe = func() int { return 18 }, func(int, int, time.Duration, time.Duration) {}
	if opts.Timestamp == nil {
		opts.Timestamp = func() uint64 { return 1 }
	}
	b := New(opts)
	t.Cleanup(b.Close)
	return b, raft
}

func TestWriteIsProposedOnlyInItsTerm(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		var term, step atomic.Uint64
		term.Store(2)
		timestamp := func() uint64 { return term.Add(step.Load()) }
		b, raft := startRecording(t, Options{Term: term.Load, Timestamp: timestamp})
		submit := func(term uint64) error {
			done := make(chan error, 1)
			b.SubmitIn(term, time.Time{}, []entry.Op{{Kind: entry.ClearRecords}}, func(_ []entry.Result, err error) {
				done <- err
			})
			return <-done
		}
		earlier, current := submit(1), submit(2)
		step.Store(1) // The term now changes while an entry is being built.
		overtaken := submit(2)
		if earlier != ErrRetry || current != nil || overtaken != ErrRetry || len(raft.ops) != 1 {
			t.Errorf("got the errors %v, %v and %v, and %d proposals", earlier, current, overtaken, len(raft.ops))
		}
	})
}

func TestSparedVictimsAreLeftOut(t *testing.T) {
	testutil.Bubble(t, func(t *testing.T) {
		held := entry.AppendRef(nil, entry.Ref{Key: []byte("held")})
		free := entry.AppendRef(nil, entry.Ref{Key: []byte("k")})
		var open atomic.Int32
		b, raft := startRecording(t, Options{
			Limits:  func() (h entry.Header) { return h },
			Victims: func(entry.Header) ([]byte, int, bool) { return held, 0, false },
			Evicting: func(victims []byte) ([]byte, func(error)) {
				open.Add(1)
				return bytes.TrimPrefix(victims, held), func(error) { open.Add(-1) }
			}})
		b.Propose(nil)
		synctest.Wait()
		marker := entry.Op{Kind: entry.Evict}
		err := b.commitEviction(entry.Header{}, []entry.Op{marker, {Kind: entry.Evict, Data: held}})
		if err != ErrRetry || len(raft.ops) != 0 {
			t.Fatalf("got the error %v and the operations %+v, although all victims are held", err, raft.ops)
		}
		testutil.OK(t, b.commitEviction(entry.Header{},
			[]entry.Op{marker, {Kind: entry.Evict, Data: held}, {Kind: entry.Evict, Data: free}}))
		if len(raft.ops) != 2 || len(raft.ops[0].Data) != 0 || !bytes.Equal(raft.ops[1].Data, free) {
			t.Errorf("got the operations %+v, want the marker and the free victim", raft.ops)
		}
		if n := open.Load(); n != 0 {
			t.Errorf("%d calls of Evicting have got no outcome", n)
		}
	})
}
