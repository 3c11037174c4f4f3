package memberhealth

import (
	"testing"
	"time"

	"github.com/distcache/distcache/raftstore/internal/consensus/raftnode"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// makeMembers returns n voters named n1, n2 and so on, followed by the nonvoter n9.
func makeMembers(n int) (members []raftnode.Member) {
	for _, id := range []serverid.ID{"n1/1", "n2/1", "n3/1", "n4/1", "n5/1"}[:n] {
		members = append(members, raftnode.Member{ID: id, Voter: true})
	}
	return append(members, raftnode.Member{ID: "n9/1"})
}

// TestCheckWritable checks, for combinations of full, healthy and unreachable voters, whether the leader accepts writes
// and to which voter it transfers leadership.
func TestCheckWritable(t *testing.T) {
	now := time.Now()
	for _, try := range []struct {
		voters int
		own    bool   // whether the leader, n1, has free space
		others string // one character per other voter: '+' has free space, '-' is nearly full, '.' is unreachable
		stores bool
		to     serverid.ID // the expected new leader, or "" for no transfer
	}{
		{1, true, "", true, ""},
		{1, false, "", false, ""},
		{3, true, "++", true, ""},
		{3, true, "-+", true, ""},
		{3, true, "--", false, ""},
		{3, true, "-.", false, ""}, // Writes are refused, because the only reachable follower has a nearly full disk.
		{3, true, "..", true, ""},  // Writes are accepted, because no disk is known to be nearly full.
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

// TestSlowDisk checks that a leader with a slow disk waits for a grace period, and then picks the voter with the
// fastest disk as its successor.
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
		writes [3]time.Duration // the write latency of each other voter
		low    bool             // whether the last voter's disk is nearly full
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
		t.Error("the disk is still reported as slow")
	}
	if to, _ := d.Successor("n1/1", members, now); to != "" {
		t.Errorf("successor = %q although the disk is not slow", to)
	}
}

// TestTooSlow checks that a member is unfit to lead only if a recent report shows that its disk exceeds the latency
// limit and is more than twice as slow as this node's disk.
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
		t.Error("TooSlow = true for a member that has never reported")
	}
}

// TestRecordSpace checks when a disk counts as nearly full. Unused space inside the Raft log, and inside the state
// file, each counts for at most half of the required free space. A disk that is already nearly full needs extra free
// space to count as healthy again.
func TestRecordSpace(t *testing.T) {
	const reserve = 100
	for _, try := range []struct {
		free, log, state int64
		// Both fields say whether the disk should count as nearly full. The field low applies if the disk was healthy
		// before, and the field still applies if it was already nearly full.
		low, still bool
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
		// A negative amount of space in the state file stands for data that has yet to be flushed.
		{150, 0, -60, true, true},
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
