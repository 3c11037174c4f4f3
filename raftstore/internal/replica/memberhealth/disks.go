// Package memberhealth has what the members of a cluster said last of their clocks and disks. From that follow the voters'
// time, which disks are nearly full or slow, whether the leader may still have something stored, and who should lead
// instead.
package memberhealth

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/distcache/distcache/internal/base/bytesize"
	"github.com/distcache/distcache/raftstore/internal/format/serverid"
	"github.com/distcache/distcache/raftstore/internal/replica/logtime"
)

// A State is what a node says of its disk.
type State struct {
	Low   bool          // there is less room than the reserve
	Write time.Duration // what a write to the log takes
	Drain DrainRoom     // not encoded by Append
}

// StateSize is the size of what Append appends: u8 1 if Low, else 0; u32 Write in ms.
const StateSize = 5

// Append appends a state as it is sent.
func (s State) Append(dst []byte) []byte {
	low := byte(0)
	if s.Low {
		low = 1
	}
	return binary.BigEndian.AppendUint32(append(dst, low), uint32(s.Write.Milliseconds()))
}

// ParseState reads the StateSize bytes of a state.
func ParseState(b []byte) State {
	return State{Low: b[0] == 1, Write: time.Duration(binary.BigEndian.Uint32(b[1:])) * time.Millisecond}
}

// Members are those of the cluster, as they said last that they are, and this node's disk as it was measured. Make them
// with [New]. All methods may be called at once.
type Members struct {
	mu      sync.Mutex
	free    int64 // on the file system
	reserve int64 // 0: none
	room    int64 // free, and what is free in this node's files
	own     State
	full    time.Time // since when own.Low is true; zero: it is not
	slow    time.Time // since when writes to the log are slow; zero: they are not
	lags    time.Time // since when they take lagging's part of what is slow; zero: they don't
	reports map[serverid.ID]report
	isLow   lasting // own.Low, as it is reported
	refuses lasting // why this node would store nothing as the leader, as it is reported
}

// A lasting is a trouble that is reported for a while after it was over: when a node stores as much as expires, its
// disk is nearly full many times a minute.
type lasting struct {
	what string
	last time.Time
}

// calm is how long a trouble must be over.
const calm = 10 * time.Second

func (l *lasting) note(what string, now time.Time) {
	if what != "" {
		l.what, l.last = what, now
	}
}

func (l *lasting) now(now time.Time) string {
	if l.last.IsZero() || now.Sub(l.last) > calm {
		return ""
	}
	return l.what
}

// A report is what a member said last.
type report struct {
	State
	clock   logtime.Moment // when it said so; zero: never
	silent  time.Time      // since when it has not answered: then, or when it was first looked for; see Silent
	wasFull time.Time      // when it last said that it was nearly full
}

// New makes Members of which nothing is known.
func New() *Members {
	return &Members{reports: make(map[serverid.ID]report)}
}

// Heard notes what a member's clock and disk said.
func (d *Members) Heard(id serverid.ID, clock logtime.Moment, s State) {
	d.mu.Lock()
	defer d.mu.Unlock()
	w := report{s, clock, clock.At, d.reports[id].wasFull}
	if s.Low {
		w.wasFull = clock.At
	}
	d.reports[id] = w
}

// Space is how many bytes are free on this node's file system, and how many should be; 0 for no reserve.
func (d *Members) Space() (free, reserve int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.free, d.reserve
}

// State is what this node says of its own disk.
func (d *Members) State() State {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.own
}

// Trouble says what is wrong with the room on this node's disk, or on the others' if this node leads.
func (d *Members) Trouble(leads bool, now time.Time) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if why := d.refuses.now(now); leads && why != "" {
		return why + "; new sessions are refused until there is room"
	}
	return d.isLow.now(now)
}

// Refusing says why this node refuses, or has just refused, to store anything as the leader.
func (d *Members) Refusing(now time.Time) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.refuses.now(now)
}

func (d *Members) lowText() string {
	// What is in memory only will take room as well.
	free := max(0, min(d.free, d.room))
	return fmt.Sprintf("the disk is nearly full: %s free, and the reserve is %s", bytesize.Format(free),
		bytesize.Format(d.reserve))
}

// Measure takes note of this node's disk: free bytes, and how much can be written to the log and the state file without
// taking more. What goes into one goes into the other, so that more room in only one of them is of no use. A disk that
// was low counts as low until there is a quarter more.
func (d *Members) Measure(free, reserve, log, state int64, now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	need := reserve
	if d.own.Low {
		need += reserve / 4
	}
	d.free, d.reserve = free, reserve
	half := (need + 1) / 2
	d.room = free + min(log, half) + min(state, half)
	if d.own.Low = d.room < need; !d.own.Low {
		d.full = time.Time{}
		return
	}
	d.isLow.note(d.lowText(), now)
	if d.full.IsZero() {
		d.full = now
	}
}

const (
	// slowPatience is how long writes to the log must be slow to have the disk called so.
	slowPatience = 5 * time.Second
	// lagging is the part of a slow write's time from which a leader looks for a quicker disk. All clients wait for the
	// leader's disk, and handing over costs them less than one such write.
	lagging = 3
	// lagPatience is how long writes must take as much.
	lagPatience = 3 * time.Second
)

// Timed takes note of how long a write to the log takes. It tells whether the disk is slow, which is when writes take
// longer than limit.
func (d *Members) Timed(write, limit time.Duration, now time.Time) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.own.Write = write
	since(&d.slow, write > limit, now)
	since(&d.lags, write > limit/lagging, now)
	return d.isSlow(now)
}

// since keeps the time from which on something is true.
func since(t *time.Time, is bool, now time.Time) {
	switch {
	case !is:
		*t = time.Time{}
	case t.IsZero():
		*t = now
	}
}

// isSlow is called with mu held.
func (d *Members) isSlow(now time.Time) bool {
	return !d.slow.IsZero() && now.Sub(d.slow) >= slowPatience
}

// Slowness says that this node's disk is slow; empty when it is not.
func (d *Members) Slowness() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isSlow(time.Now()) {
		return ""
	}
	return d.slowText()
}

func (d *Members) slowText() string {
	return fmt.Sprintf("the disk is slow: a write to the log takes %v", d.own.Write.Round(time.Millisecond))
}

// Tight tells whether the reserve will soon be used up, or is.
func (d *Members) Tight() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.reserve > 0 && d.room < 2*d.reserve
}
