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
	Drain DrainSpace    // not encoded by Append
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
	mu            sync.Mutex
	free          int64 // on the file system
	reserve       int64 // 0: none
	available     int64 // free, and what is free in this node's files
	own           State
	fullSince     time.Time // since when own.Low is true; zero: it is not
	slowSince     time.Time // since when writes to the log are slow; zero: they are not
	degradedSince time.Time // since when they take lagging's part of what is slow; zero: they don't
	reports       map[serverid.ID]report
	isLow         stickyWarning // own.Low, as it is reported
	refuses       stickyWarning // why this node would store nothing as the leader, as it is reported
}

// A lasting is a trouble that is reported for a while after it was over: when a node stores as much as expires, its
// disk is nearly full many times a minute.
type stickyWarning struct {
	text string
	last time.Time
}

// calm is how long a trouble must be over.
const warningHoldTime = 10 * time.Second

func (w *stickyWarning) set(what string, now time.Time) {
	if what != "" {
		w.text, w.last = what, now
	}
}

func (w *stickyWarning) get(now time.Time) string {
	if w.last.IsZero() || now.Sub(w.last) > warningHoldTime {
		return ""
	}
	return w.text
}

// A report is what a member said last.
type report struct {
	State
	clock       logtime.Moment // when it said so; zero: never
	silentSince time.Time      // since when it has not answered: then, or when it was first looked for; see Silent
	wasFull     time.Time      // when it last said that it was nearly full
}

// New makes Members of which nothing is known.
func New() *Members {
	return &Members{reports: make(map[serverid.ID]report)}
}

// Heard notes what a member's clock and disk said.
func (m *Members) Record(id serverid.ID, clock logtime.Moment, s State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	w := report{s, clock, clock.At, m.reports[id].wasFull}
	if s.Low {
		w.wasFull = clock.At
	}
	m.reports[id] = w
}

// Space is how many bytes are free on this node's file system, and how many should be; 0 for no reserve.
func (m *Members) Space() (free, reserve int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.free, m.reserve
}

// State is what this node says of its own disk.
func (m *Members) State() State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.own
}

// Trouble says what is wrong with the room on this node's disk, or on the others' if this node leads.
func (m *Members) SpaceWarning(leads bool, now time.Time) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if why := m.refuses.get(now); leads && why != "" {
		return why + "; new sessions are refused until there is room"
	}
	return m.isLow.get(now)
}

// Refusing says why this node refuses, or has just refused, to store anything as the leader.
func (m *Members) RefusalReason(now time.Time) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.refuses.get(now)
}

func (m *Members) lowText() string {
	// What is in memory only will take room as well.
	free := max(0, min(m.free, m.available))
	return fmt.Sprintf("the disk is nearly full: %s free, and the reserve is %s", bytesize.Format(free),
		bytesize.Format(m.reserve))
}

// Measure takes note of this node's disk: free bytes, and how much can be written to the log and the state file without
// taking more. What goes into one goes into the other, so that more room in only one of them is of no use. A disk that
// was low counts as low until there is a quarter more.
func (m *Members) RecordSpace(free, reserve, log, state int64, now time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	need := reserve
	if m.own.Low {
		need += reserve / 4
	}
	m.free, m.reserve = free, reserve
	half := (need + 1) / 2
	m.available = free + min(log, half) + min(state, half)
	if m.own.Low = m.available < need; !m.own.Low {
		m.fullSince = time.Time{}
		return
	}
	m.isLow.set(m.lowText(), now)
	if m.fullSince.IsZero() {
		m.fullSince = now
	}
}

const (
	// slowGracePeriod is how long writes to the log must be slow to have the disk called so.
	slowGracePeriod = 5 * time.Second
	// lagging is the part of a slow write's time from which a leader looks for a quicker disk. All clients wait for the
	// leader's disk, and handing over costs them less than one such write.
	degradedDivisor = 3
	// degradedGracePeriod is how long writes must take as much.
	degradedGracePeriod = 3 * time.Second
)

// Timed takes note of how long a write to the log takes. It tells whether the disk is slow, which is when writes take
// longer than limit.
func (m *Members) RecordWriteLatency(write, limit time.Duration, now time.Time) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.own.Write = write
	trackSince(&m.slowSince, write > limit, now)
	trackSince(&m.degradedSince, write > limit/degradedDivisor, now)
	return m.isSlow(now)
}

// since keeps the time from which on something is true.
func trackSince(t *time.Time, is bool, now time.Time) {
	switch {
	case !is:
		*t = time.Time{}
	case t.IsZero():
		*t = now
	}
}

// isSlow is called with mu held.
func (m *Members) isSlow(now time.Time) bool {
	return !m.slowSince.IsZero() && now.Sub(m.slowSince) >= slowGracePeriod
}

// Slowness says that this node's disk is slow; empty when it is not.
func (m *Members) SlowDiskWarning() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.isSlow(time.Now()) {
		return ""
	}
	return m.slowText()
}

func (m *Members) slowText() string {
	return fmt.Sprintf("the disk is slow: a write to the log takes %v", m.own.Write.Round(time.Millisecond))
}

// Tight tells whether the reserve will soon be used up, or is.
func (m *Members) LowOnSpace() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.reserve > 0 && m.available < 2*m.reserve
}
