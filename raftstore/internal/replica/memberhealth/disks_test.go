package memberhealth

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// makeMembers are members n1, n2, … and a nonvoter.
func makeMembers(n int) (members []raftnode.Member) {
	for _, id := range []serverid.ID{"n1/1", "n2/1", "n3/1", "n4/1", "n5/1"}[:n] {
		members = append(members, raftnode.Member{ID: id, Voter: true})
	}
	return append(members, raftnode.Member{ID: "n9/1"})
}

// Who has room, who has not and who says nothing decides whether something is stored, and who leads.
func TestCheckWritable(t *testing.T) {
	now := time.Now()
	for _, try := range []struct {
		voters int
		own    bool   // this node, n1, has room
		others string // for each further voter: '+' it has room, '-' it has not, '.' it was not heard of
		stores bool
		to     serverid.ID // whom leadership goes to
	}{
		{1, true, "", true, ""},
		{1, false, "", false, ""},
		{3, true, "++", true, ""},
		{3, true, "-+", true, ""},
		{3, true, "--", false, ""},
		{3, true, "-.", false, ""}, // the two that are left would fill up
		{3, true, "..", true, ""},  // of which nobody is low
		{3, false, "++", false, "n2/1"},
		{3, false, "-+", false, "n3/1"},
		{3, false, "--", false, ""},
		{3, false, ".-", false, ""},
		{5, true, "--++", true, ""},
		{5, true, "--+-", false, ""},
		{5, true, "-..+", false, ""},
	} {
		d := New()
		d.own.Low = !try.own
		members := makeMembers(try.voters)
		d.Record("n9/1", logtime.Moment{At: now}, State{Low: true})
		for i, c := range try.others {
			switch c {
			case '+', '-':
				d.Record(members[i+1].ID, logtime.Moment{At: now}, State{Low: c == '-'})
			default:
				d.Record(members[i+1].ID, logtime.Moment{At: now.Add(-logtime.MaxReportAge - 1)}, State{})
			}
		}
		if why := d.CheckWritable("n1/1", members, now); (why == "") != try.stores {
			t.Errorf("%+v: %q", try, why)
		}
		if to, _ := d.Successor("n1/1", members, now); to != try.to {
			t.Errorf("%+v: leadership goes to %q", try, to)
		}
		d.fullSince = now
		if to, _ := d.Successor("n1/1", members, now); to != "" {
			t.Errorf("%+v: leadership goes to %q at once", try, to)
		}
	}
}

// A leader whose disk lags goes on for some seconds, and then looks for the quickest of those that are quicker.
func TestSlowDisk(t *testing.T) {
	const limit = 500 * time.Millisecond
	now := time.Now()
	members := makeMembers(4)
	d := New()
	for after, want := range map[time.Duration]bool{0: false, slowGracePeriod - 1: false, slowGracePeriod: true} {
		d.slowSince = now
		if slow := d.RecordWriteLatency(limit+1, limit, now.Add(after)); slow != want {
			t.Errorf("slow for %v: %v", after, slow)
		}
	}
	const lags = limit/degradedDivisor + time.Millisecond
	d = New()
	d.Record(members[1].ID, logtime.Moment{At: now}, State{})
	for _, after := range []time.Duration{0, degradedGracePeriod - 1, degradedGracePeriod} {
		if d.RecordWriteLatency(lags, limit, now.Add(after)) {
			t.Errorf("slow for %v, with writes of %v", after, lags)
		}
		to, _ := d.Successor("n1/1", members, now.Add(after))
		if to != "" != (after == degradedGracePeriod) {
			t.Errorf("after %v leadership goes to %q", after, to)
		}
	}
	d = New()
	d.RecordWriteLatency(limit+1, limit, now)
	now = now.Add(slowGracePeriod)
	for _, try := range []struct {
		writes [3]time.Duration // of the others
		low    bool             // the last of them
		to     serverid.ID
	}{
		{[3]time.Duration{limit, limit, limit}, false, ""},
		{[3]time.Duration{limit, limit / 2, limit / 4}, false, "n4/1"},
		{[3]time.Duration{limit, limit / 2, limit / 4}, true, "n3/1"},
	} {
		for i, took := range try.writes {
			d.Record(members[i+1].ID, logtime.Moment{At: now}, State{Low: try.low && i == 2, Write: took})
		}
		if to, why := d.Successor("n1/1", members, now); to != try.to {
			t.Errorf("%+v: leadership goes to %q: %s", try, to, why)
		}
	}
	if d.RecordWriteLatency(limit/degradedDivisor, limit, now) {
		t.Error("it is still slow")
	}
	if to, _ := d.Successor("n1/1", members, now); to != "" {
		t.Errorf("it is not slow, and leadership goes to %q", to)
	}
}

// Who has a slow disk while this node's is quick should not lead.
func TestTooSlow(t *testing.T) {
	const limit = 500 * time.Millisecond
	now := time.Now()
	for _, try := range []struct {
		own, its time.Duration
		ago      time.Duration
		want     bool
	}{
		{0, limit, 0, false},
		{0, limit + 1, 0, true},
		{0, limit + 1, logtime.MaxReportAge + 1, false},
		{limit, 2 * limit, 0, false},
		{limit, 2*limit + 1, 0, true},
	} {
		d := New()
		d.own.Write = try.own
		d.Record("n2/1", logtime.Moment{At: now.Add(-try.ago)}, State{Write: try.its})
		if got := d.TooSlow("n2/1", limit, now); got != try.want {
			t.Errorf("%+v: %v", try, got)
		}
	}
	if New().TooSlow("n2/1", limit, now) {
		t.Error("one that was never heard of has a slow disk")
	}
}

// What is free in both files counts as room, what is free in one of them does not; and a disk that was low is not
// before there is more.
func TestRecordSpace(t *testing.T) {
	const reserve = 100
	for _, try := range []struct {
		free, log, state int64
		low, still       bool // still: after it was low
	}{
		{1000, 0, 0, false, false},
		{100, 0, 0, false, true},
		{99, 0, 0, true, true},
		{124, 0, 0, false, true},
		{125, 0, 0, false, false},
		{0, 50, 50, false, true},
		{0, 1000, 1000, false, false},
		{0, 1000, 49, true, true},
		{0, 49, 1000, true, true},
		{150, 0, -60, true, true}, // that much is yet to be written
	} {
		for _, was := range []bool{false, true} {
			d := New()
			d.own.Low = was
			now := time.Now()
			d.RecordSpace(try.free, reserve, try.log, try.state, now)
			want := try.low
			if was {
				want = try.still
			}
			if low := d.State().Low; low != want {
				t.Errorf("%+v, before %v: %v", try, was, low)
			}
			d.RecordSpace(1000, reserve, 0, 0, now)
			for after, says := range map[time.Duration]bool{warningHoldTime: want, warningHoldTime + 1: false} {
				if got := d.SpaceWarning(false, now.Add(after)); (got != "") != says {
					t.Errorf("%+v, before %v: after %v it says %q", try, was, after, got)
				}
			}
		}
	}
}
