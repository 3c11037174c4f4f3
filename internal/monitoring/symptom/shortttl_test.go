package symptom

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func addSessions(t *Tracker, n int, ttl time.Duration) {
	for range n {
		t.NoteSession(ttl)
	}
}

func TestShortTTLNeedsNearlyAllOfEnoughSessions(t *testing.T) {
	for _, test := range []struct {
		short, long int
		want        bool
	}{{0, 0, false}, {19, 0, false}, {20, 0, true}, {18, 2, true}, {89, 11, false}, {0, 100, false}} {
		tracker := NewTracker()
		addSessions(tracker, test.short, time.Second-time.Millisecond)
		addSessions(tracker, test.long, time.Second)
		if got := tracker.CheckTTLs(); got != test.want || (len(tracker.List()) > 0) != test.want {
			t.Errorf("%+v: got %v and the symptoms %v", test, got, tracker.List())
		}
	}
}

func TestShortTTLCountsOnlyRecentSessions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker := NewTracker()
		holdsAfter := func(d time.Duration) bool {
			for range d / time.Second {
				synctest.Sleep(time.Second)
				tracker.CheckTTLs()
			}
			return len(tracker.List()) > 0
		}
		addSessions(tracker, 1000, time.Hour)
		holdsAfter(Window + 2*ttlSampleInterval)
		addSessions(tracker, 20, 0)
		if !holdsAfter(Window - time.Second) {
			t.Error("the symptom is missing before the end of the window")
		}
		if holdsAfter(2 * ttlSampleInterval) {
			t.Error("the symptom has outlasted the window")
		}
		if n := len(tracker.ttls.samples); n > int(Window/ttlSampleInterval) {
			t.Errorf("the tracker keeps %d samples", n)
		}
	})
}

func TestProxyReportsShortTTLs(t *testing.T) {
	node := NewTracker()
	send(node, 1, "web1", EncodeReport([]Symptom{{Cause: ShortTTL}}, Validity{}))
	got := node.Warnings()[KindShortTTL]
	if len(got) != 1 || !strings.HasPrefix(got[0], "proxy web1: ") || !strings.Contains(got[0], "-mintimeout") {
		t.Errorf("got the warnings %q", got)
	}
}

func BenchmarkNoteSession(b *testing.B) {
	tracker := NewTracker()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			tracker.NoteSession(time.Minute)
		}
	})
}
